package shard

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"vertebra/cluster/base"
)

// RefreshInterval is how often a node polls leaders for their visible indexes, which bounds the staleness of its
// replicas.
const RefreshInterval = 250 * time.Millisecond

// refresher refreshes the replicas that ask at about the same time in one barrier. A replica's pulling flag is set
// from its request until the next one may be made.
type refresher struct {
	host *Host

	mu      sync.Mutex
	waiting []*Replica // if it is not empty, a goroutine is about to take it
}

// RefreshAsync starts a background [Replica.Refresh] unless one is running.
func (r *Replica) RefreshAsync() {
	if !r.asFollower.pulling.Load() && r.asFollower.pulling.CompareAndSwap(false, true) { // the load avoids contention
		r.Host.refresher.add(r)
	}
}

func (f *refresher) add(r *Replica) {
	f.mu.Lock()
	f.waiting = append(f.waiting, r)
	first := len(f.waiting) == 1
	f.mu.Unlock()
	if first {
		f.host.Background.Run(f.run) // if the node is closed, no replica needs a refresh
	}
}

// run refreshes the waiting replicas. Only those that need more than the shared round trip get a goroutine.
func (f *refresher) run() {
	runtime.Gosched() // let the caller add its other replicas
	f.mu.Lock()
	replicas := f.waiting
	f.waiting = nil
	f.mu.Unlock()
	f.host.confirmAll(f.host.Background.Ctx, replicas, func(r *Replica, at readIndex, err error) {
		if err != nil {
			f.host.Background.Run(func() {
				_ = r.Refresh(r.Ctx) // after a failure, staleness grows until the next poll
				r.asFollower.pulling.Store(false)
			})
			return
		}
		if !at.tryReach() { // the wait has a timeout, and does not delay the next poll
			f.host.Background.Run(func() { _ = at.reach(r.Ctx) })
		}
		r.asFollower.pulling.Store(false)
	})
}

// Refresh updates the replica's staleness bound. A follower catches up with the leader. A leader confirms its
// leadership, so that it too can serve bounded reads for a while after a partition. The messages are batched per node
// across shards.
func (r *Replica) Refresh(ctx context.Context) error {
	if r.Established() {
		ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
		defer cancel()
		_, err := r.confirmWithQuorum(ctx)
		return err
	}
	leader := r.Shard.Leader()
	if leader == "" || leader == r.Server {
		return base.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	return errors.Join(r.catchUp(ctx, leader), r.checkDivergence(ctx, leader))
}
