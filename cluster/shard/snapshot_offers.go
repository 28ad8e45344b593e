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

// keepLogFrom returns the lowest log index that a lagging member needs, or 0 if there is none. A member needs the log
// from its match index or its snapshot, whichever is later. Unreachable members are ignored so that they cannot block
// compaction.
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

// link wraps a replica's raft transport to record snapshot offers.
type link struct {
	*transport.Group
	fills *snapshotOffers
}

// InstallSnapshot implements raft.Transport.
func (l link) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	l.fills.begin(id, args.LastLogIndex)
	return l.Group.InstallSnapshot(id, at, args, resp, data)
}
