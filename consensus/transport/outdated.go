package transport

import (
	"fmt"
	"net"
)

// CloseOutdated closes the connections whose protocol version is below [Config.LowestVersion].
func (n *Node) CloseOutdated() {
	for _, p := range n.allPeers() {
		p.closeIfOutdated()
	}
}

func (p *peer) closeIfOutdated() {
	s := p.current()
	if s == nil {
		return
	}
	lowest, _ := p.node.config.LowestVersion()
	if s.link.version < lowest {
		s.close(ErrPeerLost)
	}
}

// rejectOutdated responds to a peer whose protocol is too old, and returns the error to log. The advice follows this
// node's name, because that is the only text of a response that every release logs.
func (n *Node) rejectOutdated(conn net.Conn, from Peer, advice string) error {
	n.count.wrongPeers.Add(1)
	r := n.response(wrongVersion)
	r.from.Node += " (" + advice + ")"
	_, _ = conn.Write(envelope(r.encode()))
	return outdatedError(from, advice)
}

func outdatedError(peer Peer, advice string) error {
	return fmt.Errorf("%w: %s runs an earlier release: %s", ErrWrongPeer, peer.Node, advice)
}
