package shard

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/lease"
)

// RenewLeases requests promises for the replicas that want a lease, on every [Tick] until ctx is done. It asks every
// voter and waits for none, so that losing one leaves no gap.
func (t *Table) RenewLeases(ctx context.Context) {
	h := t.Host
	tick := OnTick(h.Clock.Base, Tick)
	ticks := 0
	for {
		select {
		case <-tick:
			tick = OnTick(h.Clock.Base, Tick)
			if h.pauses.timing == lease.SameKernel {
				ticks++
				t.findNeighbours(ticks%askAgainTicks == 0)
			}
			t.refreshByLeases(ctx)
			t.renewLeases(false)
		case <-h.leaseWanted:
			t.renewLeases(true)
		case <-ctx.Done():
			return
		}
	}
}

// refreshByLeases updates the staleness bounds of the leased replicas, so that bounded reads do not depend on a leader
// either. It reads the outside clock even if there are none, which keeps [pauseGuard.now] precise and notices pauses.
func (t *Table) refreshByLeases(ctx context.Context) {
	type leased struct {
		replica *Replica
		since   *lease.Instant
	}
	var current []leased
	began := t.Host.pauses.now()
	for _, s := range t.Shards() {
		r := s.Running()
		if r == nil || !r.Lease.renewing.Load() {
			continue
		}
		since, enough := r.Lease.since()
		if enough && r.Lease.pending.Above(r.Visible.Load()).IsEmpty() {
			current = append(current, leased{r, since})
		}
	}
	now := t.Host.pauses.read(ctx)
	if began.Outside == lease.Unreadable {
		return
	}
	for _, l := range current {
		if lease.Lasts(l.since, now) {
			l.replica.asFollower.noteFreshAt(began)
		}
	}
}

// renewLeases sends one request to each voter. If onlyNew is set, it leaves out the replicas that already renew.
func (t *Table) renewLeases(onlyNew bool) {
	now := t.Host.pauses.now()
	byVoter := map[raft.ServerID][]*Replica{}
	for _, s := range t.Shards() {
		r := s.Running()
		if r == nil {
			continue
		}
		if onlyNew && r.Lease.renewing.Load() {
			continue
		}
		for _, voter := range r.Lease.beginRenewal(now) {
			byVoter[voter] = append(byVoter[voter], r)
		}
	}
	for voter, replicas := range byVoter {
		t.Host.Background.Run(func() {
			background.GrowStack()
			t.Host.requestPromises(voter, replicas)
		})
	}
}

// beginRenewal returns the voters that the replica should ask.
func (h *holder) beginRenewal(now lease.Instant) []raft.ServerID {
	r := h.replica
	wants := now.Outside != lease.Unreadable && h.wants(now.Own)
	h.renewing.Store(wants)
	if !wants {
		return nil
	}
	h.held.CompareAndSwap(nil, new(lease.Held)) // a sole voter needs no promise
	log := leaseLog(r)
	voters := slices.Clone(log.Members.Voters)
	if !log.Members.IsVisible(log.Reached()) {
		voters = append(voters, log.Members.EarlierVoters...)
		slices.Sort(voters)
	}
	return slices.DeleteFunc(slices.Compact(voters), func(id raft.ServerID) bool {
		return string(id) == r.Server || !r.Host.pauses.mayAsk(id)
	})
}

// requestPromises asks one voter for a promise to each of the replicas. Without replicas, it only finds the voter's place.
func (h *Host) requestPromises(voter raft.ServerID, replicas []*Replica) {
	ctx, cancel := context.WithTimeout(h.Background.Ctx, lease.HolderDuration)
	defer cancel()
	ids := make([]base.ShardID, len(replicas))
	for i, r := range replicas {
		ids[i] = r.ID
	}
	promise := lease.Promise{Voter: voter, Asked: h.pauses.now()}
	var floors []uint64
	err := h.CallJSON(ctx, string(voter), rpc.CallPromise, ids, &floors)
	if err != nil {
		return // the other voters may suffice
	}
	if len(floors) < len(replicas) || !h.pauses.mayCount(voter, floors[len(replicas):]) {
		return
	}
	for i, r := range replicas {
		promise.Floor = floors[i]
		if promise.Floor != 0 {
			r.Lease.take(promise)
		}
	}
}
