package storage

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// ViewGroup is a set of views of one store that read through one pair of iterators, so that a search of many shards
// opens no more iterators than a search of one. The group and its views are for one goroutine.
type ViewGroup struct {
	views []*View
	iterators
	// complete holds the slots that the iterators' directory of postings covers. It is nil if there are none.
	complete *slotSet
}

// ErrViewsChanged means that a shard was collected, split, merged or dropped after its view was opened.
var ErrViewsChanged = errors.New("storage: a shard changed while its view was being opened")

// GroupViews opens views that [Shard.LazyView] has just returned, which then behave like those from [Shard.View]. There
// must be at least one. Closing the group closes them, and so does an error.
func GroupViews(views []*View) (*ViewGroup, error) {
	g, store := &ViewGroup{views: views}, views[0].shard.store
	complete := store.directory.complete.Load()
	if err := g.iterators.open(store); err != nil {
		g.Close()
		return nil, err
	}
	if store.directory.complete.Load() == complete { // otherwise the iterator may precede a fill or follow an import
		g.complete = complete
	}
	for _, v := range views {
		var err error
		if v.it != nil || v.bounds.MigratingKeys() { // its postings may be under another shard's ID
			err = v.open()
		} else {
			v.iterators = &g.iterators
			err = v.checkOpened()
		}
		if err != nil || v.outgrown {
			g.Close()
			return nil, errors.Join(ErrViewsChanged, err)
		}
	}
	return g, nil
}

// Close closes the group's views.
func (g *ViewGroup) Close() {
	g.iterators.close(g.views[0].timer)
	for _, v := range g.views {
		v.Close()
	}
}

// Holders is the result of a lookup in the directory of postings. The zero value rules out no shard.
type Holders struct {
	group *ViewGroup
	slots slotSet
}

// MayInclude reports whether a view of the group may have one of the postings that were looked up.
func (h *Holders) MayInclude(v *View) bool {
	if h.group == nil || v.iterators != &h.group.iterators {
		return true
	}
	return h.slots.hasAny(v.bounds.Low, v.bounds.High) || !h.group.complete.hasAll(v.bounds.Low, v.bounds.High)
}

// Holders finds the shards that have postings of a field with low <= value < high. A nil bound is unlimited. It rules
// out no shard if the field is not in the directory, or has so many such postings that most shards must have one.
func (g *ViewGroup) Holders(field uint16, low, high []byte) (h Holders, err error) {
	if g.complete == nil || !record.InDirectory(field) || len(g.views) < minDirectoryShards {
		return h, nil
	}
	if g.spare == nil {
		if g.spare, err = cloneIterator(g.it, groupPostings()); err != nil {
			return h, fmt.Errorf("storage: directory: %w", err)
		}
	}
	it, s, left := g.spare, directorySpan(field, low, high), directoryKeysPerShard*len(g.views)
	for at := it.SeekGEWithLimit(s.low, s.high); isBelow(it, at, s.high); at = it.NextWithLimit(s.high) {
		slot, err := slotOfDirectoryKey(it.Key())
		if left--; left < 0 || err != nil {
			return Holders{}, err
		}
		h.slots.add(slot)
	}
	h.group = g
	return h, it.Error()
}

const (
	// minDirectoryShards is the number of shards from which a lookup saves more seeks than it costs.
	minDirectoryShards = 3
	// directoryKeysPerShard limits a lookup. With that many postings, six of every seven shards have one.
	directoryKeysPerShard = 2
)

// isBelow reports whether a step with a limit has found a key below it. Pebble may return a key beyond the limit.
func isBelow(it iterator, state pebble.IterValidityState, limit []byte) bool {
	return state == pebble.IterValid && bytes.Compare(it.Key(), limit) < 0
}

// iterators holds the iterators of a view or a group. They all see the same state.
type iterators struct {
	it    iterator // for records; nil until it is opened
	spare iterator // for postings; nil while in use
	// sketchClock is the sketch cache's clock just before the first iterator was created.
	sketchClock uint64
}

func (i *iterators) open(store *Store) error {
	i.sketchClock = store.sketches.clock.Load()
	it, err := pebbleOf(store.state).NewIter(pointReads()) // openIterator would move the options to the heap
	if err != nil {
		return fmt.Errorf("storage: view: %w", err)
	}
	i.it = it
	return nil
}

func (i *iterators) close(timer ReadTimer) {
	for _, it := range [...]iterator{i.it, i.spare} {
		if it != nil {
			closeIterator(it, timer) // reads have already reported any error
		}
	}
	i.it, i.spare = nil, nil
}
