package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/quorum"
)

// Members is a group's configuration as known to one node. The slices are shared and must not be modified.
type Members struct {
	Servers []raft.Server // voters and learners
	Index   uint64        // log index of the configuration, or 0 if there is none
	// Committed reports whether this node knows the configuration to be committed. After a restart it knows that only
	// of its snapshot, until it hears from a leader.
	Committed bool
	// EarlierVoters are the voters of the configuration before. They are unknown after a restart or a snapshot.
	Voters, EarlierVoters []raft.ServerID
}

// membership reads and changes a group's configuration, which core.servers tracks.
type membership struct{ *core }

// Members returns the latest configuration in the local log, committed or not. It may briefly be one change ahead of
// the one that raft uses. It is empty on a replica that has not been added yet.
func (m *membership) Members() Members {
	for {
		now := m.servers.current.Load()
		if now == nil {
			return Members{}
		}
		// Recheck the configuration afterwards, in case another entry replaced it and was committed at the same index.
		committed := now.index <= max(m.raft.CommitIndex(), m.snapshots.index())
		if m.servers.current.Load() == now {
			return Members{now.servers, now.index, committed, now.voterIDs, now.earlier}
		}
	}
}

// Voters returns the current voters and the configuration's index. It does not allocate, so it can be called for every
// read. The slice must not be modified.
func (m *membership) Voters() (voters []raft.ServerID, index uint64) {
	now := m.servers.load()
	return now.voterIDs, now.index
}

// Configuration returns the voters among which a follower confirms its leader.
func (m *membership) Configuration() quorum.Configuration {
	voters, index := m.Voters()
	if members := m.Members(); !members.Committed || members.Index != index { // members may be newer than voters
		index = 0
	}
	return quorum.Configuration{Voters: voters, Index: index}
}

// AddVoter adds a voter or promotes a learner. Raft never promotes automatically. The caller must first check that the
// learner has at least the entry that added it, because a returning replica cannot vote before then (see [SaveElectionState]). Only
// the leader can change the configuration, one change at a time.
//
// If at is nonzero, the change is rejected unless it equals Members.Index, which makes a delayed change harmless. The
// same applies to AddNonvoter, Demote and RemoveServer.
func (m *membership) AddVoter(ctx context.Context, id, address string, at uint64) error {
	return m.change(ctx, func(limit time.Duration) raft.Future {
		added := m.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(address), at, limit)
		// The learner may acknowledge the change before the leader counts it as a voter. Raft recounts only on the next
		// entry, so without one a change that needs this vote would never commit.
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

// Demote makes a voter a learner. A leader that demotes itself steps down once the change commits. Call Transfer first,
// or a group of two voters may be left permanently without a leader.
func (m *membership) Demote(ctx context.Context, id string, at uint64) error {
	return m.change(ctx, func(limit time.Duration) raft.Future {
		return m.raft.DemoteVoter(raft.ServerID(id), at, limit)
	})
}

// RemoveServer removes a voter or learner. As with Demote, transfer leadership before removing the leader.
func (m *membership) RemoveServer(ctx context.Context, id string, at uint64) error {
	return m.change(ctx, func(limit time.Duration) raft.Future {
		return m.raft.RemoveServer(raft.ServerID(id), at, limit)
	})
}

// Transfer transfers leadership to the given server, or to the most up-to-date one if id is empty. Proposals wait
// during the transfer and are then redirected. It may return [ErrNotLeader] or an error from raft.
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

// change starts a configuration change or transfer and waits for it. If ctx is done first, the outcome is unknown.
func (m *membership) change(ctx context.Context, begin func(limit time.Duration) raft.Future) error {
	result := make(chan error, 1)
	if !m.IsLeader() || !m.beginLane(func() { result <- begin(m.config.ElectionTimeout).Error() }) {
		return m.notLeaderErr()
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
		return m.notLeaderErr()
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		return outcomeUnknown(err)
	default:
		return fmt.Errorf("consensus: changing the group: %w", err)
	}
}

// TriggerElection asks a voter, possibly this node, to start an election immediately, as the last step of a leadership transfer
// does. Unlike Transfer, it bypasses the local raft loop, so a leader that is blocked on its disk can use it. It does
// not wait for or guarantee the result. The target must be up to date in order to win, and must not be the current
// leader, which would step down.
func (m *membership) TriggerElection(ctx context.Context, id string) error {
	if err := m.closedErr(); err != nil {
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
	done := make(chan error, 1)
	go func() {
		done <- transport.TimeoutNow(servers[at].ID, servers[at].Address, request, &raft.TimeoutNowResponse{})
	}()
	select {
	case err := <-done:
		if err != nil {
			return fmt.Errorf("consensus: urging %s to stand for election: %w", id, err)
		}
		return nil
	case <-ctx.Done():
		return outcomeUnknown(ctx.Err())
	}
}
