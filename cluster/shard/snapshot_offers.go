package shard

import (
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/consensus/transport"
)

// snapshotOffers tracks the followers to which this leader has offered a snapshot, so that it retains the log that follows.
// Otherwise a busy shard could compact that log during each transfer, and the follower would never catch up.
type snapshotOffers struct {
	mu sync.Mutex
	of map[raft.ServerID]uint64 // log index of the offered snapshot
	// skipped holds the claim for which each member was last spared a snapshot, with the leader's term.
	skipped map[raft.ServerID]match
}

// begin records that a member was offered a snapshot at a log index.
func (f *snapshotOffers) begin(member raft.ServerID, at uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.of == nil {
		f.of = map[raft.ServerID]uint64{}
	}
	f.of[member] = at
}

// offered returns the log index of the snapshot that a member was last offered, or 0.
func (f *snapshotOffers) offered(member raft.ServerID) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.of[member]
}

// skip records that a member is spared a snapshot. It returns false if that has been tried for the same claim.
func (f *snapshotOffers) skip(member raft.ServerID, claim match) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.skipped[member] == claim {
		return false
	}
	if f.skipped == nil {
		f.skipped = map[raft.ServerID]match{}
	}
	f.skipped[member] = claim
	return true
}

// keepLogFrom returns the lowest log index that a lagging member needs, or 0 if there is none. A member needs the log
// from its match index or its snapshot, whichever is later. Unreachable members are ignored so that they cannot block
// compaction. Unlike keepForCopy it needs no response from the member, and the limits for retention apply.
func (r *Replica) keepLogFrom() (from uint64) {
	term, _, leading := r.Tenure()
	if !leading || r.Host.Disk.IsReadOnly() {
		return 0
	}
	r.AsLeader.fills.mu.Lock()
	defer r.AsLeader.fills.mu.Unlock()
	for _, member := range r.Group().Membership.Members().Servers {
		snapshot, has := r.AsLeader.fills.of[member.ID], r.AsLeader.Matches.In(term, member.ID)
		if has >= r.Visible.Load() {
			delete(r.AsLeader.fills.of, member.ID) // caught up
			continue
		}
		has = max(has, snapshot)
		at, err := placement.ParseServer(string(member.ID))
		if has > 0 && err == nil && r.Host.Peers.Alive(at) && string(member.ID) != r.Server && (from == 0 || has < from) {
			from = has // not has+1: raft's consistency check needs the previous entry
		}
	}
	return from
}

// link wraps a replica's raft transport to record snapshot offers, and to avoid needless ones.
type link struct {
	*transport.Group
	replica *Replica
}

// InstallSnapshot implements raft.Transport.
//
// Raft learns that a copy has finished only from the response to its offer. If that connection breaks, or the receiver
// restarts, raft offers its newest snapshot, and the shard would be copied again although the log has been retained. So
// if the log reaches back to the member's claim, the offer is not sent but reported as successful. Raft then sends an
// append, whose rejection tells it where the member's log ends. That raft counts the member as having the snapshot's
// entries commits nothing, because they are committed already.
func (l link) InstallSnapshot(
	id raft.ServerID, at raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	r, offers := l.replica, &l.replica.AsLeader.fills
	if offered := offers.offered(id); offered > 0 && r.Group() != nil {
		heard := r.fetchClaim(r.Ctx, id)
		claim := r.claims.update(r.Clock.Base.Now(), id, heard)
		if heard == nil && claim.From > 0 {
			return transport.ErrPeerDown // a new offer would replace the copy that the member is about to resume
		}
		reached := claim.From > 0 && max(claim.From, offered) >= r.Group().Stats().FirstIndex
		if reached && offers.skip(id, match{args.Term, claim.From}) {
			resp.Term, resp.Success = args.Term, true
			return nil
		}
	}
	offers.begin(id, args.LastLogIndex)
	return l.Group.InstallSnapshot(id, at, args, resp, data)
}
