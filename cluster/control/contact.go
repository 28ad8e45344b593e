package control

import (
	"github.com/hashicorp/raft"

	"vertebra/consensus/transport"
)

// Contact implements shard.Peers.
func (w *Connections) Contact(server string) transport.Contact {
	if !w.connectable.Load() {
		return transport.Contact{}
	}
	return w.Transport.Contact(raft.ServerID(server))
}

// Abandon implements shard.Peers.
func (w *Connections) Abandon(server string) {
	if w.connectable.Load() {
		w.Transport.Abandon(raft.ServerID(server))
	}
}
