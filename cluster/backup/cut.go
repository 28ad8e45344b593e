package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage/record"
)

// A cut is made in three steps:
//
//   1. Every node is asked to hold. Each shard's leader stops advancing its visible index, and returns it with its
//     term.
//   2. When the leaders of all shards have responded, the time is recorded and all are released.
//   3. The cut is valid if each leader held until the release, and afterwards confirms that it leads in the same term.
//
// At the recorded time, no shard had therefore exposed anything beyond its index in the cut. Timestamps cannot
// guarantee this: leaders' clocks differ, so a cut by timestamp could contain a delivery without its event.

// cutter serialises the cuts of a node.
type cutter struct {
	// turn is held during a cut, and guards the other fields.
	turn chan struct{}
	// rested is the earliest time for the next hold.
	rested time.Time
	last   time.Time // of the last cut
}

const (
	// The pause between holds is restFactor times the duration of the last one, and at most maxRestPaces paces.
	restFactor   = 50
	maxRestPaces = 4
	// holdTimeout is how long leaders may take to respond. They release themselves soon afterwards.
	holdTimeout = shard.MaxHold * 4 / 5
)

// Cut returns a consistent point in time across all shards. It includes every write that was acknowledged before the
// call, and no effect of a write that it excludes. Acknowledgements wait for about one round trip to the farthest
// leader. Cut fails while any shard has no leader.
func (s *Service) Cut(ctx context.Context) (archive.Cut, error) { return s.cut(ctx, holdRequest{}) }

func (s *Service) cut(ctx context.Context, q holdRequest) (cut archive.Cut, err error) {
	c := &s.cutter
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return cut, ctx.Err()
	}
	if !s.wait(ctx, c.rested.Sub(s.now().Now())) {
		return cut, ctx.Err()
	}
	q.ID, cut.Version = rand.Uint64()|1, s.node.Host.Places.Version()
	type held struct {
		server string
		shards []archive.ShardCut
	}
	servers, began := s.up(), s.now().Now()
	answers, released := make(chan held, len(servers)), make(chan struct{})
	proofs := make(chan held, len(servers))
	for _, server := range servers {
		// A node is released only after it has responded, however late, so that a release cannot overtake its hold.
		s.node.Host.Background.Run(func() {
			ctx, cancel := context.WithTimeout(s.node.Host.Background.Ctx, shard.ConfirmTimeout)
			defer cancel()
			a, _ := s.send(ctx, server, request{Hold: &q}) // an unreachable node contributes no shards
			if answers <- (held{server, a.Held}); len(a.Held) > 0 {
				<-released
				a, _ = s.send(ctx, server, request{Release: q.ID})
			}
			proofs <- held{server, a.Held}
		})
	}

	shards, leaders := map[uint16]archive.ShardCut{}, map[uint16]string{}
	late := s.now().After(holdTimeout)
	for waiting := len(servers); waiting > 0 && covers(shards) != nil; waiting-- {
		select {
		case a := <-answers:
			for _, of := range a.shards {
				if of.Term > shards[of.Shard].Term { // a deposed leader may answer too
					shards[of.Shard], leaders[of.Shard] = of, a.server
				}
			}
		case <-late:
			waiting = 0
		}
	}
	faultpoint.Reach(ctx, faultpoint.CutHeld)
	// Round up, so that the printed time selects this cut.
	cut.Time = s.node.Now().Add(time.Millisecond).Truncate(time.Millisecond)
	close(released)
	took := s.now().Now().Sub(began)
	c.rested = s.now().Now().Add(min(restFactor*took, maxRestPaces*s.pace))
	s.metrics.holds.Observe(took.Seconds())
	if err := covers(shards); err != nil {
		return cut, err
	}

	for len(leaders) > 0 {
		select {
		case a := <-proofs:
			for _, of := range a.shards {
				if leaders[of.Shard] == a.server {
					delete(leaders, of.Shard)
				}
			}
			for id, server := range leaders {
				if server == a.server {
					return cut, fmt.Errorf("%s did not confirm that it led shard %d during the cut", nodeOf(server), id)
				}
			}
		case <-ctx.Done():
			return cut, ctx.Err()
		}
	}
	if !cut.Time.After(c.last) {
		cut.Time = c.last.Add(time.Millisecond)
	}
	c.last = cut.Time
	cut.Shards = slices.SortedFunc(maps.Values(shards), func(a, b archive.ShardCut) int { return cmp.Compare(a.Shard, b.Shard) })
	return cut, nil
}

// covers returns nil if the shards cover every slot exactly once, including the control slot.
func covers(shards map[uint16]archive.ShardCut) error {
	next := record.Slot(0)
	for _, of := range slices.SortedFunc(maps.Values(shards), func(a, b archive.ShardCut) int { return cmp.Compare(a.Low, b.Low) }) {
		if of.Low < next {
			return fmt.Errorf("slot %d is in two shards: it is being handed over", of.Low)
		} else if of.Low > next {
			break
		}
		next = of.High + 1
	}
	switch {
	case next < record.ControlSlot:
		return fmt.Errorf("the shard with slot %d has no leader that answers in time", next)
	case next == record.ControlSlot:
		return errors.New("the control group has no leader that answers in time")
	}
	return nil
}

// hold freezes the visible index of the shards that this node leads, and makes all its replicas keep their logs.
func (s *Service) hold(q holdRequest) (held []archive.ShardCut) {
	replicas := s.replicas()
	if q.Archive != "" {
		s.claim(q, replicas)
	}
	for id, r := range replicas {
		term, visible, err := r.HoldVisible(q.ID)
		if err != nil {
			continue
		}
		of := archive.ShardCut{Shard: id, EntryID: consensus.EntryID{Index: visible, Term: term}}
		b := r.State.Bounds()
		if of.Low, of.High = b.Low, b.High; visible < b.Since {
			continue // it had different slots at that index
		}
		if entry, found, _ := consensus.ReadEntry(s.node.Host.Store.Log(uint32(id)), visible); found { // otherwise Sum is unknown
			of.Sum = entry.ID().Sum
		}
		held = append(held, of)
	}
	return held
}

// release ends a hold, and returns the shards for which it was valid.
func (s *Service) release(ctx context.Context, id uint64) (proved []archive.ShardCut) {
	var mu sync.Mutex
	var proving sync.WaitGroup
	for of, r := range s.replicas() {
		prove := r.ReleaseVisible(id)
		proving.Go(func() {
			if prove(ctx) == nil {
				mu.Lock()
				defer mu.Unlock()
				proved = append(proved, archive.ShardCut{Shard: of})
			}
		})
	}
	proving.Wait()
	return proved
}
