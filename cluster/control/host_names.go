package control

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"vertebra/consensus/dial"
	"vertebra/consensus/pacing"
)

const (
	// ownAddressKey is the stable value of the control group's log that holds an ownAddress.
	ownAddressKey = "gossip-address"
	// lookUpAgain is the pause between attempts to resolve the node's own name.
	lookUpAgain = time.Second
	// secondServerWithin is how long a look-up takes if only the first name server is silent.
	secondServerWithin = 6 * time.Second
)

// newDialler returns the dialler of a node's connections to its peers.
func (c *Network) newDialler() *dial.Dialer {
	d := &dial.Dialer{Resolve: c.Resolve}
	if connect := c.Dial; connect != nil {
		d.Connect = func(ctx context.Context, _, address string) (net.Conn, error) { return connect(ctx, address) }
	}
	return d
}

// dial connects to a peer's address. If no name server responds, it tries the IP address at which that peer gossips.
func (w *Connections) dial(ctx context.Context, address string) (net.Conn, error) {
	gossip, _ := netip.ParseAddrPort(w.gossipAddressOf(address)) // the dialler ignores a zero address
	return w.dialler.DialPeer(ctx, address, gossip.Addr())
}

// gossipAddressOf returns the gossip address of the node with a peer address, or "". The control group's record serves a
// node that has just restarted.
func (w *Connections) gossipAddressOf(peer string) string {
	for _, m := range w.members() {
		if m.Peer == peer {
			return m.Address
		}
	}
	for _, n := range w.directory.Load().Nodes {
		if n.Addresses.Peer == peer {
			return n.Addresses.Gossip
		}
	}
	return ""
}

// ownAddress is what the node's own name meant when it last started.
type ownAddress struct {
	Host string     `json:"host"`
	IP   netip.Addr `json:"ip"`
	// Local means that the machine had the address itself, as it does unless it is behind NAT.
	Local bool `json:"local,omitempty"`
}

// advertisedGossip returns Network.GossipAdvertise with an IP address, which gossip needs. It remembers the result, so
// that the node can restart without a name server.
func (s *startup) advertisedGossip(ctx context.Context, c *Network) (string, error) {
	host, port, err := net.SplitHostPort(c.GossipAdvertise)
	if err != nil || !dial.IsName(host) {
		return c.GossipAdvertise, nil // gossip validates it
	}
	if c.OnLookUp != nil {
		defer c.OnLookUp()()
	}
	log := s.host.Store.Log(0)
	stored, err := log.Stable(ownAddressKey)
	if err != nil {
		return "", err
	}
	var last ownAddress
	_ = json.Unmarshal(stored, &last) // without a record, the node waits for a name server
	own, err := resolveOwnName(ctx, s.peers.dialler, host, last, isLocal)
	if err != nil {
		return "", fmt.Errorf("cluster: resolving the advertised gossip address: %w", err)
	}
	if own != last {
		record, _ := json.Marshal(own) // cannot fail
		err = log.SetStable(ownAddressKey, record)
	}
	return net.JoinHostPort(own.IP.String(), port), err
}

// resolveOwnName resolves the node's own name, and retries until ctx is done, because an orchestrator may publish it only
// after the node has started. If no name server responds, it returns the last address, unless the machine has lost that.
func resolveOwnName(
	ctx context.Context, dialler *dial.Dialer, host string, last ownAddress, isLocal func(netip.Addr) bool,
) (ownAddress, error) {
	local := isLocal(last.IP)
	lost := last.Local && !local
	usable := last.Host == host && !lost
	last.Local = local // the record may be from a start at which the machine could not list its addresses
	patience := dial.LookupTimeout
	if usable && local {
		patience = secondServerWithin // wherever the name points now, this address still reaches the node
	}
	for {
		lookingUp, cancel := context.WithTimeout(ctx, patience)
		ips, err := dialler.LookUp(lookingUp, host)
		cancel()
		if err == nil {
			// Prefer IPv4, which is all that a listener on 0.0.0.0 receives.
			ip := ips[max(slices.IndexFunc(ips, netip.Addr.Is4), 0)]
			return ownAddress{host, ip, isLocal(ip)}, nil
		}
		if usable && !dial.IsNotFound(err) && ctx.Err() == nil {
			return last, nil
		}
		if !pacing.Sleep(ctx, lookUpAgain) {
			return ownAddress{}, err
		}
	}
}

// isLocal reports whether the machine has an address. It connects a UDP socket from that address to itself, which sends
// nothing. Listing the addresses would need a netlink socket, which the systemd unit forbids.
//
// Binding alone proves nothing if ip_nonlocal_bind is set. With IPv4, connecting then fails. With IPv6 it does not, so
// the kernel chooses the source, and prefers the destination itself.
func isLocal(ip netip.Addr) bool {
	var source *net.UDPAddr
	if ip.Is4() {
		source = &net.UDPAddr{IP: ip.AsSlice()}
	}
	const discardPort = 9
	conn, err := net.DialUDP("udp", source, net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, discardPort)))
	if err != nil {
		return false
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap() == ip
}
