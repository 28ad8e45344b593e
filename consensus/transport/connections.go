package transport

import (
	"context"

	"github.com/hashicorp/raft"
)

// Connection describes the connection to a peer.
type Connection struct {
	Server raft.ServerID
	// Address is the one that the peer advertises, and Version that of the protocol.
	Address string
	Version byte
}

// Connections returns the current connections, in no order. Streams do not count.
func (n *Node) Connections() (all []Connection) {
	for _, p := range n.allPeers() {
		if s := p.current(); s != nil {
			all = append(all, Connection{p.id, s.link.address, s.link.version})
		}
	}
	return all
}

// Connect waits until a server is connected, or one dial has failed. It uses address if it knows no other.
func (n *Node) Connect(ctx context.Context, to raft.ServerID, address string) error {
	p, err := n.peer(to)
	if err != nil {
		return err
	}
	p.hint(raft.ServerAddress(address))
	_, err = p.connect(ctx)
	return err
}
