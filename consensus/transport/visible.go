package transport

import (
	"cmp"

	"github.com/hashicorp/raft"
)

// VisibleIndex announces a group's visible index on behalf of the leader of Term. PrevIndex and PrevTerm identify an entry
// of the leader's log, up to which a follower that has the entry can advance its commit index. PrevIndex is 0 if there
// is none.
type VisibleIndex struct {
	Group               uint32
	Term, Index         uint64
	PrevIndex, PrevTerm uint64
}

// smallestVisible is the minimum encoded size of a Visible.
const smallestVisible = 5

// SendVisible sends a visible index to a peer with high priority, without blocking. Only the newest pending value for each
// group is sent, and all groups share a frame. Values are held while there is no connection, but one in flight when a
// connection breaks is lost, so receivers must also poll.
func (n *Node) SendVisible(to raft.ServerID, v VisibleIndex) error {
	p, err := n.peer(to)
	if err != nil {
		return err
	}
	p.visibleMu.Lock()
	if before, ok := p.visible[v.Group]; !ok || cmp.Or(cmp.Compare(v.Term, before.Term), cmp.Compare(v.Index, before.Index), cmp.Compare(v.PrevIndex, before.PrevIndex)) > 0 {
		p.visible[v.Group] = v
	}
	p.visibleMu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.session != nil {
		p.session.queue.signal()
	} else {
		_, _ = p.tryLocked() // dial in the background
	}
	return nil
}

// appendVisible appends a frame with all pending visible indexes.
func (p *peer) appendVisible(buf []byte) []byte {
	p.visibleMu.Lock()
	defer p.visibleMu.Unlock()
	if len(p.visible) == 0 {
		return buf
	}
	from := len(buf)
	buf = beginFrame(buf, kindVisible, 0, 0)
	for _, v := range p.visible {
		buf = encodeVisible(buf, v)
	}
	p.node.count.framesOut.Add(1)
	p.node.count.visibles.Add(int64(len(p.visible)))
	clear(p.visible)
	return endFrame(buf, from)
}

func encodeVisible(buf []byte, v VisibleIndex) []byte {
	return appendUints(buf, uint64(v.Group), v.Term, v.Index, v.PrevIndex, v.PrevTerm)
}

func decodeVisibles(data []byte) ([]VisibleIndex, error) {
	b := body{rest: data}
	seen := make([]VisibleIndex, 0, len(data)/smallestVisible)
	for len(b.rest) > 0 && b.err == nil {
		seen = append(seen, VisibleIndex{b.group(), b.uint(), b.uint(), b.uint(), b.uint()})
	}
	return seen, b.err
}

// Nudge advances the local raft's commit index by injecting an empty append on behalf of the leader that sent v. The
// leader would send one only after a commit timeout, which delays applying an isolated write. Nudge never blocks, and
// returns false if raft's inbox is full or v names no entry.
//
// The follower need not have the named entry: raft checks its index and term and otherwise ignores the append. The
// commit index is capped at that entry, so an entry that a later leader will overwrite is never committed.
//
// The leader should name the entry at v.Index, which it sent before v. Naming the last acknowledged entry would not
// help a follower that is slower than the majority.
func (g *Group) Nudge(from raft.ServerID, v VisibleIndex) bool {
	if v.PrevIndex == 0 || v.Group != g.id {
		return false
	}
	p, err := g.node.peer(from)
	if err != nil {
		return false
	}
	s := p.current()
	if s == nil {
		return false
	}
	return g.deliver(raft.RPC{
		Command: &raft.AppendEntriesRequest{
			RPCHeader: s.from.header(uint64(raft.ProtocolVersionMax)), Term: v.Term,
			PrevLogEntry: v.PrevIndex, PrevLogTerm: v.PrevTerm, LeaderCommitIndex: min(v.Index, v.PrevIndex),
		},
		RespChan: make(chan raft.RPCResponse, 1),
	})
}
