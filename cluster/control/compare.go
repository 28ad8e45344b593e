package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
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
	// cancelled early if gossip, checked every livenessEvery, reports the node as down.
	compareTimeout = 30 * time.Second
	livenessEvery  = 250 * time.Millisecond
	// openingEvery is the retry interval for a replica that is still opening.
	openingEvery = 300 * time.Millisecond
	// compareTries limits the attempts per shard when garbage collection overtakes the comparison.
	compareTries = 5
)

type (
	checksumRequest struct {
		Shard base.ShardID `json:"shard"`
		At    uint64       `json:"at"`
		Low   record.Slot  `json:"low"`
		High  record.Slot  `json:"high"`
	}
	checksumResponse struct {
		Sum uint64 `json:"sum"`
		// Collected means that the replica can no longer read the requested index.
		Collected bool `json:"collected,omitempty"`
	}
)

// comparedShard is the part of [shard.Shard] that a Comparer uses.
type comparedShard struct {
	ID base.ShardID
	shardState
}

type shardState interface {
	Claim() shard.Claim
	IsRetired() bool
	VisibleNow(context.Context) (uint64, error)
}

// checksumSource lists the current shards, and fetches checksums from their replicas concurrently.
type checksumSource interface {
	shards() []comparedShard
	checksum(context.Context, placement.Server, checksumRequest) (checksumResponse, error)
}

// Comparer checks that the replicas of each shard hold the same data. Each call owns its progress, so a Comparer is
// immutable and safe for concurrent use.
type Comparer struct {
	source    checksumSource
	directory *Directory
	alive     func(placement.Server) bool
	clock     shard.Clock
}

func newComparer(
	source checksumSource,
	directory *Directory,
	alive func(placement.Server) bool,
	clock shard.Clock,
) *Comparer {
	return &Comparer{source: source, directory: directory, alive: alive, clock: clock}
}

// CompareReplicas compares the checksums of every shard's replicas at a common log index, while the cluster keeps
// serving. It calls report sequentially with the progress.
func (c *Comparer) CompareReplicas(ctx context.Context, report func(Comparison)) error {
	var done [record.ControlSlot + 1]bool // by slot, to tolerate concurrent splits and merges
	for {
		shards := c.source.shards()
		next := slices.IndexFunc(shards, func(s comparedShard) bool {
			claim := s.Claim()
			return slices.Contains(done[claim.Low:claim.High+1], false)
		})
		if next < 0 {
			return nil
		}
		s := shards[next]
		for try := 1; !s.IsRetired(); try++ {
			slots := s.Claim()
			again := c.compareShard(ctx, s, try == compareTries, report)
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
func (c *Comparer) awaitReplicas(ctx context.Context, s comparedShard) []placement.Replica {
	const pause, timeout = 50 * time.Millisecond, 10 * time.Second
	for waited := time.Duration(0); ; waited += pause {
		replicas := c.directory.Load().Placement.ReplicasOf(placement.ShardID(s.ID))
		if len(replicas) > 0 || s.IsRetired() || waited >= timeout {
			return replicas
		}
		if !pacing.SleepOn(ctx, c.clock, pause) {
			return nil
		}
	}
}

// compareShard compares one shard and reports whether it must be retried at a later index. Unreachable replicas are
// skipped and named in the final report.
func (c *Comparer) compareShard(ctx context.Context, s comparedShard, last bool, report func(Comparison)) (again bool) {
	result := Comparison{Shard: placement.ShardID(s.ID)}
	var unreachable []string
	for _, r := range c.awaitReplicas(ctx, s) {
		switch {
		case c.alive(r.Server):
			result.Replicas = append(result.Replicas, r.Server)
		case s.ID > 0 || r.Role == placement.Voter:
			unreachable = append(unreachable, r.Server.Node)
		} // ignore absent learners of the control group, which may be nodes that were never added
	}
	if result.At, result.Err = s.VisibleNow(ctx); result.Err == nil && len(result.Replicas) == 0 {
		result.Err = errors.New("no replica responds")
	}
	slots := s.Claim()
	if s.IsRetired() || errors.Is(result.Err, base.ErrMoved) && !last {
		return true
	}
	if result.Err != nil {
		report(result)
		return false
	}
	for low := slots.Low; low <= slots.High; low += compareSlots {
		high := min(low+compareSlots-1, slots.High)
		collected := c.compareRange(ctx, s, &result, low, high)
		if collected && !last || s.IsRetired() {
			return true
		}
		if collected {
			result.Err = errors.New("versions are collected faster than they can be compared")
		}
		result.Slots = int(high-slots.Low) + 1
		if result.Err == nil && high == slots.High && len(unreachable) > 0 {
			result.Err = fmt.Errorf("%s (%w); the other replicas were compared", strings.Join(unreachable, ", "), ErrUnreachable)
		}
		report(result)
		if result.Err != nil || high == slots.High {
			return false
		}
	}
	return false
}

func (c *Comparer) compareRange(
	ctx context.Context, s comparedShard, result *Comparison, low, high record.Slot,
) (collected bool) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	req := checksumRequest{s.ID, result.At, low, high}
	sums, errs := make([]checksumResponse, len(result.Replicas)), make([]error, len(result.Replicas))
	var wg sync.WaitGroup
	for i, server := range result.Replicas {
		wg.Go(func() {
			errs[i] = c.callReplica(ctx, placement.ShardID(req.Shard), server, func(ctx context.Context) (err error) {
				sums[i], err = c.source.checksum(ctx, server, req)
				return err
			})
		})
	}
	wg.Wait()
	for i, server := range result.Replicas {
		if errs[i] != nil {
			result.Err = fmt.Errorf("%s: %w", server, errs[i])
			return false
		}
		collected = collected || sums[i].Collected
	}
	if collected {
		return true
	}
	for i, server := range result.Replicas[1:] {
		if sums[i+1] != sums[0] {
			result.Differ = append(result.Differ, fmt.Sprintf("slots %d-%d: %s differs from %s", low, high, server.Node, result.Replicas[0].Node))
		}
	}
	return false
}

// callReplica retries call until the replica is open. It stops if the server becomes unreachable or is no longer
// assigned the shard.
func (c *Comparer) callReplica(
	ctx context.Context, id placement.ShardID, server placement.Server, call func(context.Context) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		ticker := time.NewTicker(livenessEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
			if !c.alive(server) {
				cancel(fmt.Errorf("it became %w", ErrUnreachable))
			}
		}
	}()
	for {
		err := call(ctx)
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		holds := func(r placement.Replica) bool { return r.Server == server }
		if !errors.Is(err, base.ErrNoReplica) || !slices.ContainsFunc(c.directory.Load().Placement.ReplicasOf(id), holds) {
			return err
		}
		if !pacing.SleepOn(ctx, c.clock, openingEvery) {
			return err
		}
	}
}
