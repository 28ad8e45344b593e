package archive

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"vertebra/api/server/backend"
	"vertebra/cluster/background"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// One step of the watch looks for watchListed objects of a home in the listings, and reads watchRead of them.
const watchListed, watchRead = 4 * objectsPerFolder, 8

// watchProgress is the state of the watch over a home's objects, which are the only copy of their entries. Its
// positions are the Rests of manifests. One stays at a damaged object, so that the warning lasts until that has been
// repaired.
type watchProgress struct {
	Listed string `json:"listed,omitempty"`
	Read   string `json:"read,omitempty"`
	// Places has the position of the newest volume that has been seen in each place, by the place's ID.
	Places map[string]string `json:"places,omitempty"`
}

// movedVolume is the position and the state of a volume that has moved.
type movedVolume struct {
	rest string
	volumeState
}

// moveAndWatch is the step of a home's moving timer.
func (k *Keeper) moveAndWatch(ctx context.Context, home record.Subject, p *moveProgress) (more bool, err error) {
	if more, err = k.move(ctx, home, p); more {
		return more, err
	}
	_, _ = k.period(ctx) // for its warning
	k.report(chainKey(home, "read"), k.watch(ctx, home, &p.Watch))
	return false, err
}

// watch checks that the home's places can be reached, and that its next objects exist and are intact.
func (k *Keeper) watch(ctx context.Context, home record.Subject, p *watchProgress) error {
	plan, err := readJSON[Plan](ctx, k.Cluster, planKey())
	if err != nil || len(plan.Places) == 0 {
		return err
	}
	keys, err := clusterKeys(ctx, k.Cluster)
	if err != nil {
		return err
	}
	w := watcher{Keeper: k, home: home, plan: plan, listings: map[string][]objstore.Item{}}
	if p.Places == nil {
		p.Places = map[string]string{}
	}
	if err := w.reachPlaces(ctx, p.Places); err != nil {
		return err
	}
	err = w.rotate(ctx, &p.Listed, watchListed, func(place Place, v movedVolume) error {
		p.Places[place.ID] = max(p.Places[place.ID], v.rest)
		return w.find(ctx, place, v.Object)
	})
	if err != nil {
		return err
	}
	return w.rotate(ctx, &p.Read, watchRead, func(place Place, v movedVolume) error {
		_, err := k.Objects.readPages(ctx, keys, place, v.Object)
		return err
	})
}

// watcher runs one step of the watch.
type watcher struct {
	*Keeper
	home record.Subject
	plan Plan
	// listings holds the folders that have been listed, by place and name.
	listings map[string][]objstore.Item
}

// reachPlaces reads the marker of each place that still has a volume, and forgets the others.
func (w *watcher) reachPlaces(ctx context.Context, places map[string]string) error {
	defer background.Waiting(ctx).Done()
	for id, rest := range places {
		needed, err := w.isNeeded(ctx, rest)
		if err != nil {
			return err
		}
		place, _ := w.plan.place(id)
		if !needed {
			delete(places, id)
		} else if _, err := w.Objects.reach(ctx, place); err != nil {
			return err
		}
	}
	return nil
}

// isNeeded reports whether the volume at a position has yet to expire.
func (w *watcher) isNeeded(ctx context.Context, rest string) (found bool, err error) {
	err = backend.WithView(ctx, w.Cluster, w.home, base.Freshness{}, func(v backend.View) (err error) {
		_, found, err = v.Get(record.Key{Subject: w.home, Table: record.AuditManifests, Rest: rest})
		return err
	})
	return found, err
}

// rotate checks up to limit moved volumes from a position, and advances it.
func (w *watcher) rotate(ctx context.Context, at *string, limit int, check func(Place, movedVolume) error) error {
	volumes, next, err := w.movedFrom(ctx, *at, limit)
	if err != nil {
		return err
	}
	defer background.Waiting(ctx).Done()
	began := time.Now()
	for _, v := range volumes {
		*at = v.rest
		if time.Since(began) > moveTime {
			return nil
		}
		place, _ := w.plan.place(v.Place)
		failed := check(place, v)
		if failed == nil {
			continue
		}
		if needed, err := w.isNeeded(ctx, v.rest); needed || err != nil {
			return cmp.Or[error](err, archiveError{fmt.Errorf("the audit archive %s has their only copy; "+
				"repair it, and run vertebra audit verify --cluster: %w", place.Location, failed)})
		}
	}
	*at = next
	return nil
}

// movedFrom returns up to limit moved volumes from a position, and the next position, which is empty after the last.
func (w *watcher) movedFrom(ctx context.Context, from string, limit int) (all []movedVolume, next string, err error) {
	err = backend.WithView(ctx, w.Cluster, w.home, base.Freshness{}, func(v backend.View) error {
		seen := 0
		for rec, err := range v.ScanFrom(w.home, record.AuditManifests, from) {
			if seen++; err != nil || len(all) == limit || seen > watchListed {
				next = strings.Clone(rec.Key.Rest)
				return err
			}
			if state, _ := stateOf(rec); state.Place != "" { // verification reports a corrupt state
				all = append(all, movedVolume{strings.Clone(rec.Key.Rest), state})
			}
		}
		return nil
	})
	return all, next, err
}

// find looks for an object in the listing of its folder.
func (w *watcher) find(ctx context.Context, p Place, object string) error {
	dir := path.Dir(object)
	items, listed := w.listings[p.ID+separator+dir]
	if !listed {
		folder, err := w.Objects.open(p)
		if err == nil {
			items, err = list(ctx, folder, dir)
		}
		if err != nil {
			return err
		}
		w.listings[p.ID+separator+dir] = items
	}
	byName := func(i objstore.Item, name string) int { return strings.Compare(i.Name, name) }
	if _, found := slices.BinarySearchFunc(items, path.Base(object), byName); found {
		return nil
	}
	_, err := w.Objects.get(ctx, p, object) // a listing may lag
	return err
}
