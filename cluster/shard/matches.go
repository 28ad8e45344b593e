package shard

import (
	"sync"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/consensus/transport"
)

// matches is how far each peer has this node's log, as its leader knows it from
// what the peer acknowledged. It is what a nudge may lean on.
type matches struct {
	mu sync.Mutex
	at map[raft.ServerID]match
}

// match: the peer has the log of the leader of a term through an index.
type match struct{ term, index uint64 }

// Note takes over what a peer has acknowledged and returns the index that was known
// of it before; 0 when that was of another term.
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

// In returns through which index the peer has the log of the leader of a term; 0
// when nothing of that term is known.
func (m *matches) In(term uint64, peer raft.ServerID) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if have := m.at[peer]; have.term == term {
		return have.index
	}
	return 0
}

// forget is told that a peer begins with an empty log.
func (m *matches) forget(peer raft.ServerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.at, peer)
}

// Matched notes how far a peer has this node's log. A majority can make an entry
// visible before the last peer has acknowledged it: that peer is told again, now that
// a nudge can lean on the entry, or it would learn of the commit a commit timeout late.
func (r *Replica) Matched(peer raft.ServerID, term, index uint64) {
	before := r.Matches.Note(peer, term, index)
	leads, marker, leading := r.Tenure()
	if visible := r.Visible.Load(); leading && leads == term && before < visible && index > before {
		r.spreadTo(peer, term, marker, visible)
	}
	r.Grants.acknowledged(r, peer, term, index)
	if r.Grants.Blocked.Load() {
		r.Expose()
	}
}

// spread tells the other replicas what became visible of a shard that this node leads.
func (r *Replica) spread(term, marker, visible uint64) {
	if r.Link.Load() == nil {
		return // this node stands alone
	}
	for _, server := range r.Group().Members().Servers {
		if string(server.ID) != r.Server {
			r.spreadTo(server.ID, term, marker, visible)
		}
	}
}

// spreadTo tells one. From the marker on what is visible ends in an entry of the term
// itself, so that a nudge can lean on it: raft compares index and term where it arrives,
// and a replica without the entry is nudged again when it has it; see matched.
func (r *Replica) spreadTo(peer raft.ServerID, term, marker, visible uint64) {
	v := transport.Visible{Group: uint32(r.ID), Term: term, Index: visible}
	if visible >= marker {
		v.PrevIndex, v.PrevTerm = visible, term
	}
	_ = r.Host.Peers.Spread(peer, v) // a replica that misses it asks: see pullLoop
}

// Lacks reports whether the log here ends so far in front of an entry that a nudge with it
// is in vain. Raft wrote a line for each of them while a new replica was catching up.
func (r *Replica) Lacks(entry uint64) bool {
	const underWay = 256 // entries that may wait for raft in front of the nudge
	g := r.Group()
	return g != nil && g.LastIndex()+underWay < entry
}

// EachLag tells how far each follower of this leader is behind its log. A replica that does not lead has 0 for each.
func EachLag(r *Replica, tell func(peer string, entries uint64)) {
	leads := r.Established()
	term, last := r.Group().Term(), r.Group().LastIndex()
	told := map[string]bool{}
	for _, of := range r.Group().Members().Servers {
		server, err := placement.ParseServer(string(of.ID))
		if err != nil || string(of.ID) == r.Server || told[server.Node] {
			continue
		}
		told[server.Node] = true
		lag := uint64(0)
		if leads {
			lag = last - min(r.Matches.In(term, of.ID), last)
		}
		tell(server.Node, lag)
	}
}
