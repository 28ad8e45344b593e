package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Comparison reports the progress of a consistency check of one shard's replicas.
type Comparison struct {
	Shard placement.ShardID
	// At is the log index at which the replicas are compared.
	At uint64
	// Slots is how many of the shard's slots are done.
	Slots    int
	Replicas []placement.Server
	// Differ describes each mismatch in one line, without patient data.
	Differ []string
	// Err explains why the shard, or some of its replicas, could not be compared.
	Err error
}

// ErrUnreachable means that a replica was not compared because gossip reports its node as down.
var ErrUnreachable = errors.New("unreachable")

const (
	// compareSlots is the number of slots per checksum request.
	compareSlots = 64
	// compareTimeout is the timeout for a checksum request, which may wait for a lagging replica. The request is
	// cancelled early if gossip, checked every silentEvery, reports the node as down.
	compareTimeout = 30 * time.Second
	silentEvery    = 250 * time.Millisecond
	// openingEvery is the retry interval for a replica that is still opening.
	openingEvery = 300 * time.Millisecond
	// compareTries limits the attempts per shard when garbage collection overtakes the comparison.
	compareTries = 5
)

type (
	checksumRequest struct {
		Shard shard.ShardID `json:"shard"`
		At    uint64        `json:"at"`
		Low   record.Slot   `json:"low"`
		High  record.Slot   `json:"high"`
	}
	checksumResponse struct {
		Sum uint64 `json:"sum"`
		// Collected means that the replica can no longer read the requested index.
		Collected bool `json:"collected,omitempty"`
	}
)

// Comparer checks that the replicas of each shard hold the same data.
type Comparer struct{ control *Control }

// CompareReplicas compares the checksums of every shard's replicas at a common log index, while the cluster keeps
// serving. It calls report sequentially with the progress.
func (g Comparer) CompareReplicas(ctx context.Context, report func(Comparison)) error {
	var done [record.ControlSlot + 1]bool // by slot, to tolerate concurrent splits and merges
	for {
		shards := g.control.Table.Shards()
		next := slices.IndexFunc(shards, func(s *shard.Shard) bool { c := s.Claim(); return slices.Contains(done[c.Low:c.High+1], false) })
		if next < 0 {
			return nil
		}
		s := shards[next]
		for try := 1; !s.IsRetired(); try++ {
			slots := s.Claim()
			again := g.compareShard(ctx, s, try == compareTries, report)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if !again {
				for slot := slots.Low; slot <= slots.High; slot++ {
					done[slot] = true
				}
				break
			}
		}
	}
}

// awaitReplicas returns a shard's replicas, waiting for the planner to record them if the shard is new.
func (g Comparer) awaitReplicas(ctx context.Context, s *shard.Shard) []placement.Replica {
	const pause, patience = 50 * time.Millisecond, 10 * time.Second
	for waited := time.Duration(0); ; waited += pause {
		replicas := g.control.Directory.Load().Placement.ReplicasOf(placement.ShardID(s.ID))
		if len(replicas) > 0 || s.IsRetired() || waited >= patience {
			return replicas
		}
		select {
		case <-g.control.Host.Clock.Base.After(pause):
		case <-ctx.Done():
			return nil
		}
	}
}

// compareShard compares one shard and reports whether it must be retried at a later index. Unreachable replicas are
// skipped and named in the final report.
func (g Comparer) compareShard(ctx context.Context, s *shard.Shard, last bool, report func(Comparison)) (again bool) {
	c := Comparison{Shard: placement.ShardID(s.ID)}
	var silent []string
	for _, r := range g.awaitReplicas(ctx, s) {
		switch {
		case g.control.Connections.Alive(r.Server):
			c.Replicas = append(c.Replicas, r.Server)
		case s.ID > 0 || r.Role == placement.Voter:
			silent = append(silent, r.Server.Node)
		} // ignore absent learners of the control group, which may be nodes that were never added
	}
	if c.At, c.Err = s.VisibleNow(ctx); c.Err == nil && len(c.Replicas) == 0 {
		c.Err = errors.New("no replica answers")
	}
	slots := s.Claim()
	if s.IsRetired() || errors.Is(c.Err, shard.ErrMoved) && !last {
		return true
	}
	if c.Err != nil {
		report(c)
		return false
	}
	for low := slots.Low; low <= slots.High; low += compareSlots {
		high := min(low+compareSlots-1, slots.High)
		collected := g.compareRange(ctx, s, &c, low, high)
		if collected && !last || s.IsRetired() {
			return true
		}
		if collected {
			c.Err = errors.New("versions are collected faster than they can be compared")
		}
		c.Slots = int(high-slots.Low) + 1
		if c.Err == nil && high == slots.High && len(silent) > 0 {
			c.Err = fmt.Errorf("%s (%w); the other replicas were compared", strings.Join(silent, ", "), ErrUnreachable)
		}
		report(c)
		if c.Err != nil || high == slots.High {
			return false
		}
	}
	return false
}

func (g Comparer) compareRange(ctx context.Context, s *shard.Shard, c *Comparison, low, high record.Slot) (collected bool) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	q := checksumRequest{s.ID, c.At, low, high}
	answers, errs := make([]checksumResponse, len(c.Replicas)), make([]error, len(c.Replicas))
	var asking sync.WaitGroup
	for i, server := range c.Replicas {
		asking.Go(func() {
			errs[i] = g.askReplica(ctx, placement.ShardID(q.Shard), server, func(ctx context.Context) (err error) {
				if server.String() == g.control.Host.Server {
					answers[i], err = g.checksums(ctx, q)
					return err
				}
				return g.control.Host.CallJSON(ctx, server.String(), shard.CallChecksum, q, &answers[i])
			})
		})
	}
	asking.Wait()
	for i, server := range c.Replicas {
		if errs[i] != nil {
			c.Err = fmt.Errorf("%s: %w", server, errs[i])
			return false
		}
		collected = collected || answers[i].Collected
	}
	if collected {
		return true
	}
	for i, server := range c.Replicas[1:] {
		if answers[i+1] != answers[0] {
			c.Differ = append(c.Differ, fmt.Sprintf("slots %d-%d: %s differs from %s", low, high, server.Node, c.Replicas[0].Node))
		}
	}
	return false
}

// askReplica retries ask until the replica is open. It stops if the server becomes unreachable or is no longer assigned
// the shard.
func (g Comparer) askReplica(ctx context.Context, id placement.ShardID, server placement.Server, ask func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		looks := time.NewTicker(silentEvery)
		defer looks.Stop()
		for {
			select {
			case <-looks.C:
			case <-ctx.Done():
				return
			}
			if !g.control.Connections.Alive(server) {
				cancel(fmt.Errorf("it became %w", ErrUnreachable))
			}
		}
	}()
	for {
		err := ask(ctx)
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		holds := func(r placement.Replica) bool { return r.Server == server }
		if !errors.Is(err, shard.ErrNoReplica) || !slices.ContainsFunc(g.control.Directory.Load().Placement.ReplicasOf(id), holds) {
			return err
		}
		select {
		case <-g.control.Host.Clock.Base.After(openingEvery):
		case <-ctx.Done():
			return err
		}
	}
}

// checksums computes the local replica's checksum of a slot range at a log index.
func (g Comparer) checksums(ctx context.Context, q checksumRequest) (checksumResponse, error) {
	s := g.control.Table.ShardByID(q.Shard)
	if s == nil {
		return checksumResponse{}, shard.ErrNoReplica
	}
	r := s.Local()
	if r == nil || r.Group() == nil {
		return checksumResponse{}, shard.ErrNoReplica
	}
	if err := r.Visible.Wait(ctx, q.At); err != nil {
		return checksumResponse{}, shard.Retry(shard.ErrUnavailable, time.Second)
	}
	view, err := r.State.View(q.At)
	if errors.Is(err, storage.ErrCollected) {
		return checksumResponse{Collected: true}, nil
	}
	if err != nil {
		return checksumResponse{}, shard.AsNoReplica(err)
	}
	defer view.Close()
	if b := view.Bounds(); q.Low < b.Low || q.High > b.High || b.Absorbed != 0 && q.At < b.Since {
		return checksumResponse{Collected: true}, nil // the shard's slots have changed, so the caller must restart
	}
	sum, err := view.Checksum(q.Low, q.High)
	return checksumResponse{Sum: sum}, err
}
