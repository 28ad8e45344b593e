package backup

import (
	"context"
	"sync"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
)

// Destinations gives the audit log access to folders and buckets. It is safe for concurrent use.
type Destinations struct {
	service *Service

	mu sync.Mutex
	// opened is keyed by location, so that connections are reused.
	opened map[string]*archive.Archive
}

// Destinations returns a new Destinations.
func (s *Service) Destinations() *Destinations {
	return &Destinations{service: s, opened: map[string]*archive.Archive{}}
}

// ClusterID returns the cluster's ID, which a restore or a recovery changes.
func (d *Destinations) ClusterID(ctx context.Context) (string, error) {
	return d.service.clusterID(ctx)
}

// CheckShared returns the canonical form of a location. It applies the checks of a backup's archive: the location must
// outlive the node, and every live node must read an object that this one writes there.
func (d *Destinations) CheckShared(ctx context.Context, location string) (string, error) {
	s := d.service
	if err := s.admit(ctx, &location, 0); err != nil {
		return "", err
	}
	if err := s.checkDirectory(location, true); err != nil {
		return "", err
	}
	at, err := s.open(ctx, location)
	if err != nil {
		return "", err
	}
	job := archive.NewID(s.clock.Now())
	err = s.probeAll(ctx, at, job)
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_ = at.EndJob(limited, job) // pruning removes a marker that remains
	return location, err
}

// OpenAudit returns the audit folder with the given ID at a location, without accessing it.
func (d *Destinations) OpenAudit(location, id string) (objstore.Folder, error) {
	a, err := d.openUnencrypted(location)
	if err != nil {
		return nil, err
	}
	return a.Audit(id), nil
}

// openUnencrypted returns an archive that does not use the node's keys, for objects that must outlive them.
func (d *Destinations) openUnencrypted(location string) (*archive.Archive, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if a := d.opened[location]; a != nil {
		return a, nil
	}
	a, err := archive.Open(location, nil)
	if err != nil {
		return nil, err
	}
	if wrap := d.service.config.WrapStore; wrap != nil {
		a = a.WithStore(func(store archive.Store) archive.Store { return wrap(location, store) })
	}
	if len(d.opened) >= maxArchives {
		clear(d.opened)
	}
	d.opened[location] = a
	return a, nil
}
