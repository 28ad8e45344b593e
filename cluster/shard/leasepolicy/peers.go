package leasepolicy

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Acks counts a peer's timed acknowledgements. Late includes Overdue.
type Acks struct{ Timed, Late, Overdue int }

// Peers connects all the shards of a node with its judgement of its peers (see package health). It collects their
// timings, and holds the result. The zero value is ready to use, and it is safe for concurrent use.
type Peers struct {
	mu       sync.Mutex
	acks     map[raft.ServerID]Acks
	unsteady []raft.ServerID
}

// TakeAcks returns the acknowledgements since the last call.
func (p *Peers) TakeAcks() map[raft.ServerID]Acks {
	p.mu.Lock()
	defer p.mu.Unlock()
	acks := p.acks
	p.acks = nil
	return acks
}

// SetUnsteady replaces the list of the peers that get no lease.
func (p *Peers) SetUnsteady(servers []raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsteady = servers
}

// IsUnsteady reports whether a peer gets no lease in the shards that this node leads.
func (p *Peers) IsUnsteady(server raft.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.unsteady, server)
}

// noteAck counts an acknowledgement that took longer than a round trip by delay.
func (p *Peers) noteAck(server raft.ServerID, delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.acks == nil {
		p.acks = map[raft.ServerID]Acks{}
	}
	acks := p.acks[server]
	acks.Timed++
	if delay > lateAfter {
		acks.Late++
	}
	if delay > overdueAfter {
		acks.Overdue++
	}
	p.acks[server] = acks
}
