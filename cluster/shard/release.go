package shard

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/readtrace"
)

// A write from a distant data centre need not wait for that data centre's acknowledgement to reach the leader, only for
// the response to travel back. It is released instead, in these steps:
//
//  1. The writer's node names a member in its own data centre ([Shard.nearMember]).
//  2. Once only that member keeps the entry from being visible, the leader records the release, announces the index to that
//     member alone, and responds ([gate.release]). The result is final, because the leader has applied the entry.
//  3. The member shows the entry when it has applied it, as after any announcement.
//  4. The writer's node waits until the member shows it ([Shard.awaitMember]).
//
// Package lease has the argument. A release makes the leader's barriers wait for the member, so it is made only for a
// writer that is waiting.

// waitingWriter is a forwarded write that the leader has applied. gate.mu guards released.
type waitingWriter struct {
	member   raft.ServerID
	index    uint64
	released bool
	wake     context.CancelFunc
}

// awaitRelease waits until an applied entry is released to a member or is visible, or ctx is done. It reports whether
// the writer's node has to wait for the member.
func (g *gate) awaitRelease(ctx context.Context, member raft.ServerID, index uint64) bool {
	r := g.replica
	if member == "" || r.Visible.Load() >= index {
		return false
	}
	defer beginWait(ctx, r, readtrace.LeaseHolders, "").end(nil)
	ctx, wake := context.WithCancel(ctx)
	defer wake()
	w := &waitingWriter{member: member, index: index, wake: wake}
	g.addWriter(w)
	g.release()
	_ = r.Visible.Wait(ctx, index) // without a release, the caller's own wait reports a failure
	return g.removeWriter(w) && r.Visible.Load() < index
}

func (g *gate) addWriter(w *waitingWriter) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.writers = append(g.writers, w)
	g.hasWriters.Store(true)
}

// removeWriter ends a writer's wait, and reports whether its entry was released.
func (g *gate) removeWriter(w *waitingWriter) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	at := slices.Index(g.writers, w)
	g.writers = slices.Delete(g.writers, at, at+1)
	g.hasWriters.Store(len(g.writers) > 0)
	return w.released
}

// release releases the entries of the waiting writers, as far as the other holders have the log.
func (g *gate) release() {
	if !g.hasWriters.Load() {
		return
	}
	r := g.replica
	applied := r.feed.fed.Load() // before the term, as in AdvanceVisible
	term, marker, leading := r.Tenure()
	if !leading {
		return
	}
	for _, w := range g.recordReleases(term, marker, applied) {
		r.spreadTo(w.member, term, marker, w.index)
		w.wake()
	}
}

// recordReleases returns the writers that can be released now. It raises the released index first, so that the leader's
// readers know of every entry that a member may show.
func (g *gate) recordReleases(term, marker, applied uint64) (ready []*waitingWriter) {
	r := g.replica
	g.mu.Lock()
	defer g.mu.Unlock()
	log := leaseLog(r)
	leads := r.Group().Term() == term && g.ledger.Term() == term && log.Visible >= marker
	if !leads || g.hold.term == term {
		return nil
	}
	limits := make(map[raft.ServerID]uint64, 4)
	for _, w := range g.writers {
		if w.released || w.index <= log.Visible {
			continue
		}
		limit, known := limits[w.member]
		if !known {
			limit = g.ledger.LimitAt(w.member, applied, log, g.match)
			limits[w.member] = limit
		}
		if w.index <= limit {
			w.released = true
			g.released.Store(max(g.released.Load(), w.index))
			ready = append(ready, w)
		}
	}
	return ready
}
