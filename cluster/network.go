package cluster

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/background"
	"vertebra/cluster/shard"
	"vertebra/cluster/transfer"
	"vertebra/consensus"
	"vertebra/consensus/transport"
	"vertebra/storage"
)

// configureTransport sets the transport's callbacks, limits and timing.
func (n *Node) configureTransport(c *transport.Config) {
	c.Term, c.WhileFollowing, c.ScreenVoteRequest, c.OnMatched, c.OnVisible = n.termOf, n.whileFollowing, n.checkVoteRequest, n.onMatched, n.onVisible
	c.Admits = n.admits
	c.OnCall, c.OnStream = n.handlePeer, n.serveStream
	c.Limits = transport.Limits{CallBytes: shard.MaxCallBytes}
	// Heartbeats of all groups are batched. Raft sends them every tenth to fifth of the election timeout, and the tick
	// is slightly longer. With the default timeout, it coincides with the node's other periodic work.
	c.Timing = transport.Timing{HeartbeatLinger: 20 * time.Millisecond, HeartbeatTick: shard.Tick}
	if timeout := n.config.ElectionTimeout; timeout != 0 {
		c.Timing.HeartbeatLinger, c.Timing.HeartbeatTick = min(c.Timing.HeartbeatLinger, timeout/30), timeout*5/24
	}
}

// replica returns the local replica of a group, or nil if none is open.
func (h *holder) replica(group uint32) *shard.Replica {
	select {
	case <-h.opened:
	default:
		return nil
	}
	if s := h.control.Table.ShardByID(ShardID(min(group, maxShards+1))); s != nil {
		return s.Local.Load()
	}
	return nil
}

// onMatched records a follower's match index in a group that this node leads.
func (h *holder) onMatched(group uint32, peer raft.ServerID, term, index uint64) {
	if r := h.replica(group); r != nil {
		r.Matched(peer, term, index)
	}
}

// termOf returns the local replica's term, for a peer that is confirming its leadership.
func (h *holder) termOf(group uint32) (uint64, bool) {
	r := h.replica(group)
	if r == nil || r.Group() == nil {
		return 0, false
	}
	return r.Group().Term(), true
}

// admits reports whether the local replica accepts a request in the given term. It returns false while the replica is
// opening, and the sender retries.
func (h *holder) admits(group uint32, term uint64) bool {
	r := h.replica(group)
	return r != nil && r.Group() != nil && r.Group().Admits(term)
}

// whileFollowing calls do while the local replica is a follower in the given term, and reports whether it did.
func (h *holder) whileFollowing(group uint32, term uint64, do func()) bool {
	r := h.replica(group)
	return r != nil && r.Group() != nil && r.Group().WhileFollowing(term, do)
}

// checkVoteRequest lets the local replica inspect a vote request, and the candidate's log history, before raft handles it.
func (h *holder) checkVoteRequest(group uint32, request any) {
	r := h.replica(group)
	if r == nil || r.Group() == nil {
		return
	}
	var tail func(string, uint64) (consensus.Tail, error)
	if h.control.Directory.Load().Version >= shard.VersionHistory {
		tail = func(candidate string, upTo uint64) (consensus.Tail, error) {
			ctx, cancel := context.WithTimeout(r.Ctx, shard.CandidateTimeout)
			defer cancel()
			return r.Shard.FetchLogTail(ctx, candidate, shard.HistoryRequest{Shard: r.ID, UpTo: upTo, Candidate: true})
		}
	}
	r.Group().History.ScreenVoteRequest(request, tail)
}

// onVisible applies the visible indexes that a leader announces, and notifies raft at once that they are committed.
func (h *holder) onVisible(from raft.ServerID, all []transport.VisibleIndex) {
	for _, v := range all {
		r := h.replica(v.Group)
		if r == nil {
			continue
		}
		r.Announce(v.Index)
		if link := r.Link.Load(); link != nil && !r.Lacks(v.PrevIndex) {
			link.Nudge(from, v)
		}
	}
}

// newSnapshotSource returns the server that sends snapshots of local replicas to other nodes.
func (h *holder) newSnapshotSource() *transfer.Source {
	return transfer.NewSource(transfer.SourceConfig{
		Open: func(id storage.ShardID) (*storage.Snapshot, error) {
			if r := h.replica(uint32(id)); r != nil {
				return r.State.Snapshot()
			}
			return nil, transfer.ErrNoShard
		},
		Pace: func(ctx context.Context, bytes int) error {
			return h.control.Host.Workers.Scheduler.WaitBytes(ctx, background.Copy, bytes, background.NoLimit)
		},
		BytesPerSecond: max(h.copyBytesPerSecond, 0), Clock: h.control.Host.Clock.Base, Logger: h.control.Host.Log,
	})
}

// SetCopyRate changes Config.CopyBytesPerSecond, including for transfers in progress. The node must have been started
// with a limit.
func (h *holder) SetCopyRate(bytesPerSecond int64) {
	h.control.Host.Workers.Scheduler.SetCopyRate(bytesPerSecond)
	h.snapshots.SetRate(bytesPerSecond)
}

// serveStream handles a stream opened by another node.
func (h *holder) serveStream(ctx context.Context, from transport.Peer, kind byte, head []byte, conn net.Conn) {
	select {
	case <-h.opened:
	case <-ctx.Done():
		return
	}
	if kind != shard.StreamSnapshot {
		return
	}
	if err := h.snapshots.Serve(ctx, string(from.ServerID()), head, conn); err != nil {
		h.control.Host.Log.Info("snapshot transfer was interrupted", "to", from.Node, "error", err)
	}
}

// pullLoop periodically refreshes each replica's knowledge of its staleness, until ctx is done.
func (h *holder) pullLoop(ctx context.Context) {
	for {
		select {
		case <-shard.OnTick(h.control.Host.Clock.Base, shard.RefreshInterval):
		case <-ctx.Done():
			return
		}
		h.control.Connections.RefreshLiveness()
		for _, s := range h.control.Table.Shards() {
			if r := s.Local.Load(); r != nil && r.Group() != nil {
				r.RefreshAsync()
			}
		}
	}
}
