package simulation

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/lease"
	"vertebra/lab/simnet"
)

// inspectEvery is how often the replicas are inspected.
const inspectEvery = 200 * time.Millisecond

// inspector checks the invariants that span nodes, on the state of all replicas at one instant. Invariants within a
// node are assertions in its code (shard.Assert).
type inspector struct {
	*world
	visible map[*shard.Replica]uint64
	leaders map[[2]uint64]string    // by shard and term
	latest  map[base.ShardID]uint64 // the highest term that has had a leader
}

// inspect inspects the replicas periodically until the cluster has healed.
func (w *world) inspect() {
	in := inspector{w, map[*shard.Replica]uint64{}, map[[2]uint64]string{}, map[base.ShardID]uint64{}}
	var replicas []*shard.Replica
	numbers := w.plan.shardNumbers()
	for w.sleepUnless(inspectEvery, w.healed) {
		for id := range base.ShardID(numbers) {
			replicas = replicas[:0]
			for _, m := range w.machines {
				if node := m.running(); node != nil && node.Table().ShardByID(id) != nil {
					if r := node.Table().ShardByID(id).Local(); r != nil && r.Group() != nil {
						replicas = append(replicas, r)
					}
				}
			}
			in.shard(replicas)
			for _, r := range replicas {
				if term, _, leading := r.Tenure(); leading {
					in.leader(r, term)
				}
			}
		}
	}
}

// shard checks the replicas of one shard.
func (in inspector) shard(replicas []*shard.Replica) {
	shown := uint64(0)
	for _, r := range replicas {
		visible := r.Visible.Load()
		if before := in.visible[r]; visible < before {
			in.report("V fell", "shard %d at %s: from %d to %d", r.ID, r.Server, before, visible)
		}
		in.visible[r], shown = visible, max(shown, visible)
	}
	for _, r := range replicas {
		in.promises(r, replicas)
		// A lease holder has every entry that is visible on any replica.
		if r.Lease.LastsAt(in.instantOf(r)) {
			if has := max(r.Group().LastIndex(), r.FedIndex()); has < shown {
				in.report("shown behind a lease", "shard %d shows %d, and %s holds a lease with %d", r.ID, shown, r.Server, has)
			}
		}
	}
	for _, r := range replicas {
		term, marker, leading := r.Tenure()
		key := [2]uint64{uint64(r.ID), term}
		if !leading || in.leaders[key] == r.Server {
			continue
		}
		if other, known := in.leaders[key]; known {
			in.report("two leaders", "shard %d, term %d: %s and %s", r.ID, term, other, r.Server)
		}
		in.leaders[key] = r.Server
		// A majority of voters has a durable vote for this term or a later one. A stopped voter is assumed to have one.
		voters, _ := r.Group().Membership.Voters()
		if r.Group().Membership.Members().Index > marker {
			continue // it was elected in an earlier configuration
		}
		without := 0
		for _, m := range in.machines {
			m.mu.RLock()
			if node := m.running(); node != nil && isAmong(voters, node.Host().Server) {
				vote, err := node.Host().Store.Log(uint32(r.ID)).Stable("raft/LastVoteTerm")
				if err == nil && (len(vote) != 8 || binary.LittleEndian.Uint64(vote) < term) {
					without++
				}
			}
			m.mu.RUnlock()
		}
		if without > (len(voters)-1)/2 {
			in.report("votes not stored", "shard %d: %s leads term %d, and %d of %d voters have stored no vote in it", r.ID, r.Server, term, without, len(voters))
		}
	}
}

// leader checks a replica that believes it leads a term. It must fail to confirm its leadership
// once a later term has had a leader.
func (in inspector) leader(r *shard.Replica, term uint64) {
	if later := in.latest[r.ID]; term < later {
		go func() {
			ctx, cancel := context.WithTimeout(in.ctx, time.Second)
			defer cancel()
			if proved, err := r.Group().Leadership.ConfirmLeadership(ctx); err == nil && proved < later {
				in.report("deposed leader proved", "shard %d: %s proves term %d after term %d had a leader", r.ID, r.Server, proved, later)
			}
		}()
		return
	}
	in.latest[r.ID] = term
}

// promises checks that each voter keeps its promise for as long as a holder counts it.
func (in inspector) promises(holder *shard.Replica, replicas []*shard.Replica) {
	for _, promise := range holder.Lease.Promises() {
		for _, voter := range replicas {
			if voter.Server != string(promise.Voter) {
				continue
			}
			kept := shard.PeekHolders(voter, peek(voter))
			if !kept.Unknown && !isAmong(kept.Servers, holder.Server) && promise.ValidAt(in.instantOf(holder)) {
				in.report("lease outlasts its promise", "shard %d: %s counts a promise that has ended at %s",
					holder.ID, holder.Server, voter.Server)
			}
		}
	}
}

// peek reads a replica's clock without yielding.
func peek(r *shard.Replica) time.Time { return r.Clock.Base.(*simnet.Clock).Peek() }

// instantOf reads all the clocks of a replica's machine without yielding.
func (in inspector) instantOf(r *shard.Replica) lease.Instant {
	at := slices.IndexFunc(in.machines, func(m *machine) bool { return m.clock == r.Clock.Base })
	return in.machines[at].instant()
}

// isAmong reports whether ids contains server.
func isAmong[ID ~string](ids []ID, server string) bool { return slices.Contains(ids, ID(server)) }
