package shard

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"vertebra/cluster/shard/leasepolicy"
	"vertebra/consensus/pacing"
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
	began := f.host.Clock.Base.Now()
	f.host.confirmAll(f.host.Background.Ctx, replicas, func(r *Replica, at readIndex, err error) {
		switch {
		case err != nil:
			f.host.Background.Run(func() { f.retry(r, began) })
		case at.tryReach():
			f.renewIfDue(r, began)
		default:
			f.reachLater(at)
		}
	})
}

// retry refreshes a replica that the shared barrier has not confirmed.
func (f *refresher) retry(r *Replica, began time.Time) {
	if r.Refresh(r.Ctx) != nil {
		r.asFollower.pulling.Store(false) // staleness grows until the next regular poll
		return
	}
	f.renewIfDue(r, began)
}

// renewIfDue ends a refresh, or requests the next one if the lease needs that before the next regular poll.
func (f *refresher) renewIfDue(r *Replica, began time.Time) {
	delay, renews := r.Lease.renewalDelay(began)
	if !renews {
		r.asFollower.pulling.Store(false)
		return
	}
	f.host.Background.Run(func() { f.endAfter(r, delay, true) })
}

// reachLater waits for the apply loop without delaying the next renewal, so that a backlog delays each lease only once.
// The waits are few: one begins in each [leasepolicy.RenewalAge] at most, and each has a timeout.
func (f *refresher) reachLater(at readIndex) {
	r := at.replica
	f.host.Background.Run(func() { _ = at.reach(r.Ctx) }) // after a timeout, a later refresh takes over
	delay := leasepolicy.RenewalAge - r.Clock.Base.Now().Sub(at.asked)
	f.host.Background.Run(func() { f.endAfter(r, max(delay, 0), at.bringsLease()) })
}

// endAfter ends a refresh after a delay. If renews is set, it requests the next one.
func (f *refresher) endAfter(r *Replica, delay time.Duration, renews bool) {
	if pacing.SleepOn(r.Ctx, r.Clock.Base, delay) && renews {
		f.add(r)
		return
	}
	r.asFollower.pulling.Store(false)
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
		return ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	return errors.Join(r.catchUp(ctx, leader), r.checkDivergence(ctx, leader))
}
