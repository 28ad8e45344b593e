package archive

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/backup/objstore"
	"vertebra/storage/record"
)

func (c Cluster) protectionsFolder() string { return path.Join(c.ID, "protections") }

// protectionsObject is the content of an object of protections.
type protectionsObject struct {
	// If set, Previous is the object that was written before this one. It reveals the loss of any but the last.
	Previous    string              `json:"previous,omitempty"`
	Protections []record.Protection `json:"protections"`
}

// retain drops the protections for which keep is false, and frees their memory.
func (o *protectionsObject) retain(keep func(record.Protection) bool) {
	var kept []record.Protection
	for _, p := range o.Protections {
		if keep(p) {
			kept = append(kept, p)
		}
	}
	o.Protections = kept
}

// PutProtections records some protections in one object, and returns its name. That has the time of the newest and a
// digest of the content. previous is the name that the last call has returned, if any.
func (c Cluster) PutProtections(ctx context.Context, previous string, some []record.Protection) (string, error) {
	newest := slices.MaxFunc(some, func(a, b record.Protection) int { return a.Time.Compare(b.Time) })
	object := protectionsObject{previous, some}
	content, err := json.Marshal(object)
	if err != nil {
		return "", err
	}
	digest := sha256.Sum256(content)
	name := fmt.Sprintf("%s-%x", newest.Time.UTC().Format(idTime), digest[:16])
	return name, c.archive.putOrRepair(ctx, path.Join(c.protectionsFolder(), name), object)
}

// HasLostProtections reports whether an object that PutProtections has written is missing or corrupt. It ignores one
// that may have been pruned, because it precedes the newest backup.
func (c Cluster) HasLostProtections(ctx context.Context, name string, backedUp time.Time) (bool, error) {
	if isWellBefore(timeOfID(name), backedUp) {
		return false, nil
	}
	intact, err := c.archive.isIntact(ctx, path.Join(c.protectionsFolder(), name))
	if err != nil {
		return false, err
	}
	return !intact, nil
}

// Protections returns the recorded protections that a point in time may lack, and some that it has. It reports each
// object that is missing or unreadable to skip, and fails only if the archive is unreachable.
//
// If set, keep selects the protections as they are read, because an archive may have millions. Its calls are not
// concurrent.
func (c Cluster) Protections(
	ctx context.Context, since time.Time, keep func(record.Protection) bool, skip func(error),
) ([]record.Protection, error) {
	// An object from before the point in time is read in case a clock was behind, but its key may have been retired, and
	// an operator may have deleted it.
	precedes := func(name string) bool { return timeOfID(path.Base(name)).Add(time.Second).Before(since) }
	// The folder may have a million earlier objects, and the cluster is down while a recovery reads it.
	after := since.Add(-clockMargin).UTC().Format(idTime)
	names, err := c.protectionNames(ctx, after, func(newest time.Time) bool { return !isWellBefore(newest, since) })
	if err != nil {
		return nil, err
	}
	objects := make([]protectionsObject, len(names))
	unreadable := make([]error, len(names))
	var selecting sync.Mutex
	err = forEach(ctx, len(names), readAhead, func(ctx context.Context, i int) error {
		err := c.archive.getJSON(ctx, names[i], &objects[i])
		if err == nil && keep != nil {
			selecting.Lock()
			defer selecting.Unlock()
			objects[i].retain(keep)
		}
		if !objstore.IsUnreadable(err) {
			return err
		}
		objects[i] = protectionsObject{}
		if !precedes(names[i]) {
			unreadable[i] = err
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var all []record.Protection
	for i, object := range objects {
		if unreadable[i] != nil {
			skip(unreadable[i])
		}
		previous := path.Join(c.protectionsFolder(), object.Previous)
		_, listed := slices.BinarySearch(names, previous)
		if object.Previous != "" && !listed && !precedes(previous) {
			skip(fmt.Errorf("%s is missing: %w", previous, objstore.ErrDamaged))
		}
		all = append(all, object.Protections...)
	}
	return all, nil
}

// isWellBefore reports whether one time precedes another, even if they are from the clocks of different leaders.
func isWellBefore(a, b time.Time) bool { return a.Before(b.Add(-clockMargin)) }

// protectionNames returns the sorted names of the objects of protections that follow a name, and that include selects
// by their newest time.
func (c Cluster) protectionNames(
	ctx context.Context, after string, include func(newest time.Time) bool,
) ([]string, error) {
	items, err := c.archive.store.listAfter(ctx, c.protectionsFolder(), after)
	var names []string
	for _, item := range items {
		if protectionsPattern.MatchString(item.Name) && include(timeOfID(item.Name)) {
			names = append(names, path.Join(c.protectionsFolder(), item.Name))
		}
	}
	slices.Sort(names)
	return names, err
}

// Has reports whether a cut includes a protection. The log indexes of a slot rise through splits and merges.
func (c Cut) Has(p record.Protection) bool {
	slot := record.Subject(p.Subject).Slot()
	return slices.ContainsFunc(c.Shards, func(s ShardCut) bool {
		return s.Low <= slot && slot <= s.High && p.Index <= s.Index
	})
}
