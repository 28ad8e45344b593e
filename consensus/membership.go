package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Members are the servers of a group as one node knows them. The slice is shared and
// must not be written to.
type Members struct {
	Servers []raft.Server // voters and learners
	Index   uint64        // of the entry that made them the servers; 0: none is known
	// Committed: that entry is known here to be committed. A replica that has just
	// started knows of nothing but its snapshot until it hears from a leader.
	Committed bool
	// Removed is when this node learned that a server is no longer one, after a start when it
	// read who they are; zero: all that ever were are.
	Removed time.Time
}

// membership are the servers of a group. What they are is in core.servers, which follows the log.
type membership struct{ *core }

// Members returns the latest servers in this node's log, committed or not: those by
// which raft counts, and one entry ahead of it while it takes a new one over. A learner
// that nobody has added yet has none.
func (m *membership) Members() Members {
	for {
		now := m.servers.current.Load()
		if now == nil {
			return Members{}
		}
		// Looked up between two looks at the same configuration: so what is committed is
		// this entry and not another that took its index meanwhile.
		committed := now.index <= max(m.raft.CommitIndex(), m.snapshots.index())
		if m.servers.current.Load() == now {
			return Members{now.servers, now.index, committed, now.removed}
		}
	}
}

// Voters returns the voters of Members and its index, without allocating: for every
// read. The slice is shared and must not be written to.
func (m *membership) Voters() (voters []raft.ServerID, index uint64) {
	now := m.servers.load()
	return now.voterIDs, now.index
}

// AddVoter adds a voter, or makes a learner one. Raft promotes nobody by itself:
// check that a learner has caught up first, with the entry that added it at least: before
// that, one that comes back elects nobody (see Leave). Only the leader can; one change at a
// time.
//
// The change is made to the servers of Members.Index at, and refused when there are
// later ones: so a change that was decided on and then delayed does no harm. 0 is
// whatever they are now. That holds for all four.
func (m *membership) AddVoter(ctx context.Context, id, address string, at uint64) error {
	return m.change(ctx, func(limit time.Duration) raft.Future {
		added := m.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(address), at, limit)
		// A learner may acknowledge the change before the leader counts its vote. Raft counts that with the next entry
		// alone, and without one it waits for ever where the change needs this vote.
		_ = m.raft.Barrier(limit)
		return added
	})
}

// AddNonvoter adds a learner: it receives the log and does not vote.
func (m *membership) AddNonvoter(ctx context.Context, id, address string, at uint64) error {
	return m.change(ctx, func(limit time.Duration) raft.Future {
		return m.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), at, limit)
	})
}

// Demote makes a voter a learner. A leader that demotes itself steps down when that
// is committed; Transfer first, or of two voters neither may ever lead again.
func (m *membership) Demote(ctx context.Context, id string, at uint64) error {
	return m.change(ctx, func(limit time.Duration) raft.Future {
		return m.raft.DemoteVoter(raft.ServerID(id), at, limit)
	})
}

// RemoveServer removes a voter or a learner. What Demote says of leaders holds here too.
func (m *membership) RemoveServer(ctx context.Context, id string, at uint64) error {
	return m.change(ctx, func(limit time.Duration) raft.Future {
		return m.raft.RemoveServer(raft.ServerID(id), at, limit)
	})
}

// Transfer hands leadership to a server, or with an empty id to the one that is
// most up to date. Proposals wait meanwhile, and find another leader after. It
// returns ErrNotLeader or raft's reason why it did not happen.
func (m *membership) Transfer(ctx context.Context, id string) error {
	if id == "" {
		return m.change(ctx, func(time.Duration) raft.Future { return m.raft.LeadershipTransfer() })
	}
	for _, s := range m.Members().Servers {
		if string(s.ID) == id {
			return m.change(ctx, func(time.Duration) raft.Future {
				return m.raft.LeadershipTransferToServer(s.ID, s.Address)
			})
		}
	}
	return fmt.Errorf("consensus: server %q is not in the group", id)
}

// change makes one change of the group and waits for it, but not longer than the
// context: then its outcome is unknown.
func (m *membership) change(ctx context.Context, begin func(limit time.Duration) raft.Future) error {
	result := make(chan error, 1)
	if !m.IsLeader() || !m.beginLane(func() { result <- begin(m.config.ElectionTimeout).Error() }) {
		return m.refusal()
	}
	var err error
	select {
	case err = <-result:
	case <-ctx.Done():
		return outcomeUnknown(ctx.Err())
	case <-m.dead:
		return outcomeUnknown(ErrClosed)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return m.refusal()
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		return outcomeUnknown(err)
	default:
		return fmt.Errorf("consensus: changing the group: %w", err)
	}
}

// Urge tells a voter, which may be this one, to stand for election now, which is how raft's transfer of
// leadership ends. Transfer asks raft's main loop, which waits as long as the disk does;
// Urge asks nobody here, so a leader that is stuck in an append can use it. Nothing is
// promised: the others decide by their votes, and this node learns of it when its loop
// goes on. Urge a voter that has all that the others have, or it cannot win, and never
// one that leads already: it would give up its leadership.
func (m *membership) Urge(ctx context.Context, id string) error {
	if err := m.over(); err != nil {
		return err
	}
	transport := m.config.Transport
	if transport == nil {
		return errors.New("consensus: this node stands alone")
	}
	servers := m.Members().Servers
	at := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == id && s.Suffrage == raft.Voter })
	if at < 0 {
		return fmt.Errorf("consensus: voter %q is not in the group", id)
	}
	self := m.config.ServerID
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self),
		Addr: transport.EncodePeer(raft.ServerID(self), transport.LocalAddr()),
	}}
	told := make(chan error, 1)
	go func() {
		told <- transport.TimeoutNow(servers[at].ID, servers[at].Address, request, &raft.TimeoutNowResponse{})
	}()
	select {
	case err := <-told:
		if err != nil {
			return fmt.Errorf("consensus: urging %s to stand for election: %w", id, err)
		}
		return nil
	case <-ctx.Done():
		return outcomeUnknown(ctx.Err())
	}
}
