package cluster

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/background"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/cluster/transfer"
	"vertebra/consensus"
	"vertebra/consensus/transport"
	"vertebra/storage"
)

// For each core, a node serves callsPerCore calls of one kind from a peer, and queues framesPerCore frames for it.
const callsPerCore, framesPerCore = 128, 4096

// configureTransport sets the transport's callbacks, limits and timing.
func (p *peerServer) configureTransport(c *transport.Config) {
	c.Term = p.termOf
	c.Admits = p.admits
	c.WhileFollowing = p.whileFollowing
	c.ScreenVoteRequest = p.checkVoteRequest
	c.ScreenAppend = p.screenAppend
	c.AppendNote = p.host.AppendHolders
	c.OnNote = p.onHolders
	c.OnMatched = p.onMatched
	c.OnVisible = p.onVisible
	c.OnCall = p.handle
	c.OnStream = p.serveStream
	c.QueuesCalls = rpc.IsProposal
	cores := max(2, p.host.Workers.Scheduler.Cores())
	c.Limits = transport.Limits{
		CallBytes: rpc.MaxCallBytes, Calls: callsPerCore * cores, QueueFrames: framesPerCore * cores,
	}
	// Heartbeats of all groups are batched. Raft sends them every tenth to fifth of the election timeout, and the tick
	// is slightly longer. With the default timeout, it coincides with the node's other periodic work.
	c.Timing = transport.Timing{HeartbeatLinger: 20 * time.Millisecond, HeartbeatTick: shard.Tick}
	if timeout := p.host.ElectionTimeout; timeout != 0 {
		c.Timing.HeartbeatLinger, c.Timing.HeartbeatTick = min(c.Timing.HeartbeatLinger, timeout/30), timeout*5/24
	}
}

// onMatched records a follower's match index in a group that this node leads.
func (p *peerServer) onMatched(group uint32, peer raft.ServerID, term, index uint64) {
	if r := p.replicas.replica(group); r != nil {
		r.Matched(peer, term, index)
	}
}

// onHolders records the lease holders that a follower has listed in its acknowledgement.
func (p *peerServer) onHolders(group uint32, peer raft.ServerID, term, index uint64, holders []byte) {
	if r := p.replicas.replica(group); r != nil {
		r.AsLeader.Gate.NoteAcknowledgement(peer, term, index, holders)
	}
}

// termOf returns the local replica's term, for a peer that is confirming its leadership.
func (p *peerServer) termOf(group uint32) (uint64, bool) {
	r := p.replicas.replica(group)
	if r == nil || r.Group() == nil {
		return 0, false
	}
	return r.Group().Term(), true
}

// admits reports whether the local replica accepts a request in the given term. It returns false while the replica is
// opening, and the sender retries.
func (p *peerServer) admits(group uint32, term uint64) bool {
	r := p.replicas.replica(group)
	return r != nil && r.Group() != nil && r.Group().Admits(term)
}

// whileFollowing calls do while the local replica is a follower in the given term, and reports whether it did.
func (p *peerServer) whileFollowing(group uint32, term uint64, do func()) bool {
	r := p.replicas.replica(group)
	return r != nil && r.Group() != nil && r.Group().WhileFollowing(term, do)
}

// screenAppend lets the local replica remove from an append the entries that it has compacted.
func (p *peerServer) screenAppend(group uint32, request *raft.AppendEntriesRequest) {
	if r := p.replicas.replica(group); r != nil && r.Group() != nil {
		r.Group().History.ScreenAppend(request)
	}
}

// checkVoteRequest lets the local replica inspect a vote request, and the candidate's log history, before raft handles it.
func (p *peerServer) checkVoteRequest(group uint32, request any) {
	r := p.replicas.replica(group)
	if r == nil || r.Group() == nil {
		return
	}
	tail := func(candidate string, upTo uint64) (consensus.Tail, error) {
		ctx, cancel := context.WithTimeout(r.Ctx, shard.CandidateTimeout)
		defer cancel()
		return r.Shard.FetchLogTail(ctx, candidate, shard.HistoryRequest{Shard: r.ID, UpTo: upTo, Candidate: true})
	}
	r.Group().History.ScreenVoteRequest(request, tail)
}

// onVisible applies the visible indexes that a leader announces, and notifies raft at once that they are committed.
func (p *peerServer) onVisible(from raft.ServerID, all []transport.VisibleIndex) {
	for _, v := range all {
		r := p.replicas.replica(v.Group)
		if r == nil {
			continue
		}
		r.Announce(v.Index)
		r.NotifyCommit(from, v)
	}
}

// newSnapshotSource returns the server that sends snapshots of local replicas to other nodes.
func newSnapshotSource(host *shard.Host, replicas *replicaSet) *transfer.Source {
	scheduler := host.Workers.Scheduler
	return transfer.NewSource(transfer.SourceConfig{
		Open: func(id storage.ShardID) (*storage.Snapshot, error) {
			if r := replicas.replica(uint32(id)); r != nil {
				return r.State.Snapshot()
			}
			return nil, transfer.ErrNoShard
		},
		OpenLayers: func(id storage.ShardID) (*storage.Layers, error) {
			if r := replicas.replica(uint32(id)); r != nil {
				return r.State.Layers()
			}
			return nil, transfer.ErrNoShard
		},
		NewPace:    func() func(context.Context) error { return scheduler.Worker(background.Copy).Pace },
		WaitToSend: func(ctx context.Context, bytes int) error { return scheduler.WaitToSend(ctx, background.Copy, bytes) },
		Cores:      scheduler.CopyCores, HasRoom: host.Disk.HasRoom,
		Limit: placement.RepairsPerSource + 1, // one more for a move or for the control group
		Idle:  shard.CopyStallTimeout, Clock: host.Clock.Base, Logger: host.Log,
	})
}

// serveStream handles a stream opened by another node.
func (p *peerServer) serveStream(ctx context.Context, from transport.Peer, kind byte, head []byte, conn net.Conn) {
	if !p.replicas.awaitOpen(ctx) || kind != shard.StreamSnapshot {
		return
	}
	if err := p.handlers.snapshot(ctx, string(from.ServerID()), head, conn); err != nil {
		p.host.Log.Info("snapshot transfer was interrupted", "to", from.Node, "error", err)
	}
}

// refreshLoop periodically refreshes the list of live peers and each replica's staleness bound, until ctx is done.
func refreshLoop(ctx context.Context, table *shard.Table, refreshLiveness func()) {
	for {
		select {
		case <-shard.OnTick(table.Host.Clock.Base, shard.RefreshInterval):
		case <-ctx.Done():
			return
		}
		refreshLiveness()
		table.SampleControl()
		for _, s := range table.Shards() {
			if r := s.Local(); r != nil && r.Group() != nil {
				r.RefreshAsync()
			}
		}
	}
}
