package simulation

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
)

// The faults of all requests to the archive.
const (
	archiveSlow   = "archive slow"
	archiveErrors = "archive errors"
	archiveWrong  = "archive responses wrong"
)

// requestFault returns a kind of fault that puts the archive in the conditions that draw returns.
func requestFault(name string, draw func(*rand.Rand) archiveConditions) faultKind {
	return faultKind{name: name, longest: 30 * time.Second, run: func(b injection) bool {
		conditions := new(draw(b.rng))
		b.w.store.conditions.Store(conditions)
		return b.hold(func() { b.w.store.conditions.CompareAndSwap(conditions, nil) })
	}}
}

// archiveFaults returns the faults of the archive's requests and contents.
func archiveFaults() []faultKind {
	return []faultKind{
		requestFault(archiveSlow, func(d *rand.Rand) archiveConditions {
			return archiveConditions{latency: oneOf(d, time.Second, 5*time.Second, time.Hour)}
		}),
		requestFault(archiveErrors, func(d *rand.Rand) archiveConditions {
			return archiveConditions{failures: oneOf(d, 0.1, 0.5, 1)}
		}),
		requestFault(archiveWrong, func(d *rand.Rand) archiveConditions {
			return archiveConditions{wrong: oneOf(d, 0.05, 0.3)}
		}),
		{name: "archive object lost", run: func(b injection) bool {
			return b.w.exclusively("an object is lost", b.loseObject) == nil
		}},
	}
}

// loseObject deletes a random object that a restore could need.
func (b injection) loseObject() error {
	objects, _ := filepath.Glob(filepath.Join(b.w.archive, "*", oneOf(b.rng, "shards/*/*", "shards/*/*", "cuts/*/*", "backups/*")))
	if len(objects) == 0 {
		return os.ErrNotExist
	}
	lost := oneOf(b.rng, objects...)
	b.w.logf("the archive loses %s", lost)
	b.w.store.objectsLost.Store(true)
	return os.Remove(lost)
}

// archiveConditions describe how an archive misbehaves.
type archiveConditions struct {
	// latency is the longest delay of a request.
	latency time.Duration
	// failures and wrong are the probabilities of an error and of a wrong response to a read.
	failures, wrong float64
	// With rejectsVolumes every upload of an audit volume fails, and with losesResponses it does so after taking effect.
	rejectsVolumes, losesResponses bool
}

// faultyStore is the archive as one machine sees it.
type faultyStore struct {
	store archive.Store
	m     *machine
}

var errSlowDown = errors.New("simulated 503 SlowDown")

// request performs an operation under the current conditions. Half of the failed operations take effect, as when only
// the response is lost. If the response is to be wrong, request returns a source of randomness for falsifying it.
func (s faultyStore) request(ctx context.Context, name string, operation func() error) (wrong *rand.Rand, _ error) {
	w := s.m.world
	var c archiveConditions
	if now := w.store.conditions.Load(); now != nil {
		c = *now
	}
	d := newRand(w.plan.Seed+w.store.requests.Add(1), name)
	if locksAreWaits && !w.sleepUnless(upTo(d, max(c.latency, w.plan.Shape.ArchiveLatency)), ctx.Done()) {
		return nil, ctx.Err()
	}
	fails := d.Float64() < c.failures
	if s.m.host.IsOff() || fails && d.IntN(2) == 0 {
		return nil, errSlowDown
	}
	err := operation()
	if fails {
		return nil, errSlowDown
	}
	if err != nil || d.Float64() >= c.wrong {
		return nil, err
	}
	return d, nil
}

// Create implements archive.Store.
func (s faultyStore) Create(ctx context.Context, name string, content []byte) error {
	_, err := s.request(ctx, name, func() error {
		if strings.HasPrefix(name, "audit/") && path.Base(name) != "marker" {
			return s.createVolume(ctx, name, content)
		}
		return s.store.Create(ctx, name, content)
	})
	return err
}

// createVolume creates the object of an audit volume.
func (s faultyStore) createVolume(ctx context.Context, name string, content []byte) error {
	w := s.m.world
	c := w.store.conditions.Load()
	if c != nil && c.rejectsVolumes {
		w.count("audit upload rejected")
		return errSlowDown
	}
	err := s.store.Create(ctx, name, content)
	if err == nil {
		s.m.reachPoint(volumeUploaded)
	}
	if c != nil && c.losesResponses {
		w.count("audit upload response lost")
		return errSlowDown
	}
	return err
}

// Remove implements archive.Store.
func (s faultyStore) Remove(ctx context.Context, names ...string) error {
	_, err := s.request(ctx, "remove", func() error { return s.store.Remove(ctx, names...) })
	return err
}

// Get implements archive.Store. A wrong response denies that the object exists, or truncates it.
func (s faultyStore) Get(ctx context.Context, name string) (content []byte, _ error) {
	wrong, err := s.request(ctx, name, func() (err error) {
		content, err = s.store.Get(ctx, name)
		return err
	})
	if wrong == nil {
		return content, err
	}
	s.m.world.logf("%s gets a wrong response for %s", s.m.name, name)
	if wrong.IntN(2) == 0 {
		return nil, objstore.ErrMissing
	}
	return content[:len(content)/2], nil
}

// List implements archive.Store. A wrong response omits one item. No client could be safe from a store that did so
// consistently, so each directory is listed wrongly only once in a run.
func (s faultyStore) List(ctx context.Context, folder, after string) (items []objstore.Item, _ error) {
	wrong, err := s.request(ctx, folder, func() (err error) {
		items, err = s.store.List(ctx, folder, after)
		return err
	})
	if wrong == nil || len(items) == 0 {
		return items, err
	}
	if _, before := s.m.world.store.misListed.LoadOrStore(folder, true); before {
		return items, nil
	}
	i := wrong.IntN(len(items))
	s.m.world.logf("%s gets a listing of %s without %s", s.m.name, folder, items[i].Name)
	return slices.Delete(items, i, i+1), nil
}

// wrapArchive is the machine's cluster.Config.WrapArchive.
func (m *machine) wrapArchive(_ string, store archive.Store) archive.Store {
	return faultyStore{store, m}
}

// archiveState is the state of a world's archive faults.
type archiveState struct {
	conditions  atomic.Pointer[archiveConditions] // nil while the archive is healthy
	requests    atomic.Uint64
	objectsLost atomic.Bool
	misListed   sync.Map // directories
}
