package shard

import (
	"sync"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/consensus/transport"
)

// matches tracks each follower's match index, as observed from its acknowledgements.
type matches struct {
	mu sync.Mutex
	at map[raft.ServerID]match
}

// match records that a peer's log matches the log of the term's leader up to index.
type match struct{ term, index uint64 }

// Note records an acknowledgement and returns the peer's previous match index, or 0 if that was from another term.
func (m *matches) Note(peer raft.ServerID, term, index uint64) (before uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.at == nil {
		m.at = map[raft.ServerID]match{}
	}
	have := m.at[peer]
	if term > have.term || term == have.term && index > have.index {
		m.at[peer] = match{term, index}
	}
	if have.term != term {
		return 0
	}
	return have.index
}

// In returns the peer's match index in a term, or 0 if unknown.
func (m *matches) In(term uint64, peer raft.ServerID) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if have := m.at[peer]; have.term == term {
		return have.index
	}
	return 0
}

// forget resets a peer that is starting with an empty log.
func (m *matches) forget(peer raft.ServerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.at, peer)
}

// Matched records a peer's acknowledgement. If the entry became visible before this peer had it, the visible index is
// sent again; otherwise the peer would learn of the commit only after raft's commit timeout.
func (r *Replica) Matched(peer raft.ServerID, term, index uint64) {
	before := r.AsLeader.Matches.Note(peer, term, index)
	leads, marker, leading := r.Tenure()
	if visible := r.Visible.Load(); leading && leads == term && before < visible && index > before {
		r.spreadTo(peer, term, marker, visible)
	}
	if r.AsLeader.Gate.waiting.Load() {
		r.AdvanceVisible()
	}
}

// spread sends the leader's visible index to all other replicas.
func (r *Replica) spread(term, marker, visible uint64) {
	if r.link.Load() == nil {
		return // standalone node
	}
	for _, server := range r.Group().Membership.Members().Servers {
		if string(server.ID) != r.Server {
			r.spreadTo(server.ID, term, marker, visible)
		}
	}
}

// spreadTo sends the visible index to one peer. From the marker on, the visible entry belongs to the current term, so
// the message can also advance the peer's commit index after raft's usual check of index and term. A peer that lacks
// the entry is notified again by [Replica.Matched].
func (r *Replica) spreadTo(peer raft.ServerID, term, marker, visible uint64) {
	v := transport.VisibleIndex{Group: uint32(r.ID), Term: term, Index: visible}
	if visible >= marker {
		v.PrevIndex, v.PrevTerm = visible, term
	}
	_ = r.Host.Peers.Spread(peer, v) // best effort: followers also poll
}

// Lacks reports whether the local log is so far behind entry that a commit notification would fail. Raft logs each such
// failure, which is noisy while a replica catches up.
func (r *Replica) Lacks(entry uint64) bool {
	const underWay = 256 // entries that may be queued ahead of the notification
	g := r.Group()
	return g != nil && g.LastIndex()+underWay < entry
}

// EachLag calls visit with the number of entries by which each peer lags. The lag is 0 if r is not the leader.
func EachLag(r *Replica, visit func(peer string, entries uint64)) {
	leads := r.Established()
	term, last := r.Group().Term(), r.Group().LastIndex()
	seen := map[string]bool{}
	for _, of := range r.Group().Membership.Members().Servers {
		server, err := placement.ParseServer(string(of.ID))
		if err != nil || string(of.ID) == r.Server || seen[server.Node] {
			continue
		}
		seen[server.Node] = true
		lag := uint64(0)
		if leads {
			lag = last - min(r.AsLeader.Matches.In(term, of.ID), last)
		}
		visit(server.Node, lag)
	}
}
