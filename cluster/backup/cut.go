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
	"vertebra/consensus/pacing"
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

// messenger lists the live servers, including this one, and sends requests to them concurrently.
type messenger interface {
	up() []string
	send(ctx context.Context, server string, req request) (response, error)
}

// cutter makes cuts, one at a time. It is safe for concurrent use.
type cutter struct {
	nodes       messenger
	version     func() int // the cluster version
	clock       *shard.ClusterClock
	tasks       *shard.Background
	pace        time.Duration
	observeHold func(seconds float64)

	// turn is held during a cut, and guards the fields below.
	turn chan struct{}
	// nextHold is the earliest time for the next hold.
	nextHold time.Time
	last     time.Time // of the last cut
}

func newCutter(
	nodes messenger,
	version func() int,
	clock *shard.ClusterClock,
	tasks *shard.Background,
	pace time.Duration,
	observeHold func(seconds float64),
) *cutter {
	return &cutter{
		nodes:       nodes,
		version:     version,
		clock:       clock,
		tasks:       tasks,
		pace:        pace,
		observeHold: observeHold,
		turn:        make(chan struct{}, 1),
	}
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
func (s *Service) Cut(ctx context.Context) (archive.Cut, error) {
	return s.cutter.cut(ctx, holdRequest{})
}

func (c *cutter) cut(ctx context.Context, req holdRequest) (cut archive.Cut, err error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return cut, ctx.Err()
	}
	if !pacing.SleepOn(ctx, c.clock.Base, c.nextHold.Sub(c.clock.Base.Now())) || ctx.Err() != nil {
		return cut, ctx.Err()
	}
	req.ID, cut.Version = rand.Uint64()|1, c.version()
	type held struct {
		server string
		shards []archive.ShardCut
	}
	servers, began := c.nodes.up(), c.clock.Base.Now()
	holds, released := make(chan held, len(servers)), make(chan struct{})
	proofs := make(chan held, len(servers))
	for _, server := range servers {
		// A node is released only after it has responded, however late, so that a release cannot overtake its hold.
		c.tasks.Run(func() {
			ctx, cancel := context.WithTimeout(c.tasks.Ctx, shard.ConfirmTimeout)
			defer cancel()
			resp, _ := c.nodes.send(ctx, server, request{Hold: &req}) // an unreachable node contributes no shards
			holds <- (held{server, resp.Held})
			if len(resp.Held) > 0 {
				<-released
				resp, _ = c.nodes.send(ctx, server, request{Release: req.ID})
			}
			proofs <- held{server, resp.Held}
		})
	}

	shards, leaders := map[uint16]archive.ShardCut{}, map[uint16]string{}
	late := c.clock.Base.After(holdTimeout)
	for waiting := len(servers); waiting > 0 && covers(shards) != nil; waiting-- {
		select {
		case resp := <-holds:
			for _, of := range resp.shards {
				if of.Term > shards[of.Shard].Term { // a deposed leader may respond too
					shards[of.Shard], leaders[of.Shard] = of, resp.server
				}
			}
		case <-late:
			waiting = 0
		}
	}
	faultpoint.Reach(ctx, faultpoint.CutHeld)
	// Round up, so that the printed time selects this cut.
	cut.Time = c.clock.Now().Add(time.Millisecond).Truncate(time.Millisecond)
	close(released)
	took := c.clock.Base.Now().Sub(began)
	c.nextHold = c.clock.Base.Now().Add(min(restFactor*took, maxRestPaces*c.pace))
	c.observeHold(took.Seconds())
	if err := covers(shards); err != nil {
		return cut, err
	}

	for len(leaders) > 0 {
		select {
		case resp := <-proofs:
			for _, of := range resp.shards {
				if leaders[of.Shard] == resp.server {
					delete(leaders, of.Shard)
				}
			}
			for id, server := range leaders {
				if server == resp.server {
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
		return fmt.Errorf("the shard with slot %d has no leader that responds in time", next)
	case next == record.ControlSlot:
		return errors.New("the control group has no leader that responds in time")
	}
	return nil
}

// hold freezes the visible index of the shards that this node leads, and makes all its replicas keep their logs.
func (s *source) hold(req holdRequest) (held []archive.ShardCut) {
	replicas := s.replicas()
	if req.Archive != "" {
		s.claim(req, replicas)
	}
	for id, r := range replicas {
		term, visible, err := r.AsLeader.Gate.HoldVisible(req.ID)
		if err != nil {
			continue
		}
		of := archive.ShardCut{Shard: id, EntryID: consensus.EntryID{Index: visible, Term: term}}
		b := r.State.Bounds()
		of.Low, of.High = b.Low, b.High
		if visible < b.Since {
			continue // it had different slots at that index
		}
		if entry, found, _ := consensus.ReadEntry(s.host.Store.Log(uint32(id)), visible); found { // otherwise Sum is unknown
			of.Sum = entry.ID().Sum
		}
		held = append(held, of)
	}
	return held
}

// release ends a hold, and returns the shards for which it was valid.
func (s *source) release(ctx context.Context, id uint64) (proved []archive.ShardCut) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for of, r := range s.replicas() {
		prove := r.AsLeader.Gate.ReleaseVisible(id)
		wg.Go(func() {
			if prove(ctx) == nil {
				mu.Lock()
				defer mu.Unlock()
				proved = append(proved, archive.ShardCut{Shard: of})
			}
		})
	}
	wg.Wait()
	return proved
}
