package engine

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/index"
)

// history is a log whose state can be computed at any index: entry n sets one document to a value derived from n.
type history struct{ documents, names int }

func (h history) update(n uint64) entry {
	u := entry{Shard: 1, Index: n, ID: fmt.Sprint(n % uint64(h.documents)), Profile: 1}
	if name := n * 2654435761 >> 7 % uint64(h.names); name > 0 { // name 0: deleted
		u.Document = named(fmt.Sprint("name", name), "19700314")
	}
	return u
}

// at returns the IDs of the documents with the given name at index v.
func (h history) at(v uint64, name int) (ids []string) {
	for n := v; n > 0 && n+uint64(h.documents) > v; n-- {
		if u := h.update(n); len(u.Document) > 0 && u.Document.First(family) == fmt.Sprint("name", name) {
			ids = append(ids, u.ID)
		}
	}
	return ids
}

// While documents change as fast as they can and are batched as often as they can,
// no search misses a document that matches at the visible index it is read at.
func TestNoSearchMissesAVisibleDocument(t *testing.T) {
	h := history{documents: 1000, names: 8}
	const entries = 10_000
	e := open(t, Options{BatchInterval: time.Millisecond, BatchDocuments: 32})
	var visible atomic.Uint64
	var feeding sync.Mutex
	var running sync.WaitGroup
	for searcher := range 2 {
		running.Go(func() {
			for name := 1 + searcher; visible.Load() < entries; name = 1 + name%(h.names-1) {
				search(t, e, h, name, func() uint64 { feeding.Lock(); defer feeding.Unlock(); return visible.Load() })
			}
		})
	}
	for n := uint64(1); n <= entries; n++ {
		if n%100 == 0 {
			waitUntil(t, func() bool { return e.Lag().Queued < 64 })
		}
		feeding.Lock()
		visible.Store(n)
		feed(t, e, h.update(n))
		feeding.Unlock()
	}
	running.Wait()
	if m := e.Metrics(); m.Batches < 50 || m.Searches < 50 {
		t.Errorf("too little happened:\n%v", m)
	}
}

// search follows the search protocol, reading the visible index after Begin.
func search(t *testing.T, e *Engine, h history, name int, visible func() uint64) {
	r, err := e.Begin()
	if err != nil {
		t.Error(err)
		return
	}
	defer r.Close()
	v := visible()
	have := map[string]bool{}
	q := &index.Query{Profile: e.profiles[1], Any: [][]index.Criterion{{is(family, fmt.Sprint("name", name))}}}
	if err := r.Candidates(t.Context(), q, func(c Candidate) bool { have[c.ID] = true; return true }); err != nil {
		t.Error(err)
	}
	for _, id := range h.at(v, name) {
		if !have[id] {
			t.Errorf("document %s matches at %d and was not found", id, v)
		}
	}
}
