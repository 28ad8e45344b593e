package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"

	"vertebra/api/framework/access"
	"vertebra/cluster"
	"vertebra/lab/gossipwan"
)

// clusterName is the same for all clusters. They are kept apart by the id that each gets when it is formed.
const clusterName = "vertebra"

// networkOf is how the node reaches the others; nil for one that forms a cluster by
// itself. Without certificates every address is loopback: validate sees to that.
func networkOf(ctx context.Context, s settings) (*cluster.Network, error) {
	if s.BootstrapExpect == 1 && len(s.Join) == 0 && s.certs == nil { // nobody joins it
		return nil, nil
	}
	peer, err := net.Listen("tcp", s.Peer)
	if err != nil {
		return nil, &settingError{"peer", err.Error()}
	}
	n := &cluster.Network{
		Cluster: clusterName, Peer: peer, PeerAddress: cmp.Or(s.AdvertisePeer, peer.Addr().String()),
		Join: s.Join, Expect: s.BootstrapExpect, HTTP: s.HTTP, GRPC: cmp.Or(s.AdvertiseGRPC, s.GRPC),
	}
	if s.onPeers != nil {
		n.OnGossip = func(gossip string) { s.onPeers(peer.Addr().String(), gossip) }
	}
	err = s.addGossip(ctx, n)
	if err == nil && s.certs != nil {
		n.TLS = s.certs.Peer()
		n.Keys, err = s.certs.GossipKeys()
	}
	if err == nil && s.lab.network != nil {
		err = s.addDistance(n)
	}
	if err != nil {
		_ = peer.Close() // nobody was let in
		return nil, err
	}
	return n, nil
}

// addGossip says where the node gossips. Gossip is told addresses and no names, so
// that what a name means cannot change between two packets.
func (s settings) addGossip(ctx context.Context, n *cluster.Network) (err error) {
	if n.Gossip, err = resolve(ctx, s.Gossip); err != nil {
		return &settingError{"gossip", err.Error()}
	}
	if s.AdvertiseGossip == "" {
		return nil
	}
	if n.GossipAdvertise, err = resolve(ctx, s.AdvertiseGossip); err != nil {
		return &settingError{"advertise-gossip", err.Error()}
	}
	return nil
}

// reloadKeys has the node gossip with the keys that are in the folder now.
func (s settings) reloadKeys(node *cluster.Node) error {
	if s.certs == nil {
		return nil
	}
	keys, err := s.certs.GossipKeys()
	if err != nil {
		return err
	}
	return node.RotateGossipKeys(keys)
}

// addDistance puts the lab's links between the node and the others.
func (s settings) addDistance(n *cluster.Network) error {
	var dialer net.Dialer
	n.Dial = s.lab.network.Dial(s.NodeID, func(ctx context.Context, address string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", address)
	})
	gossip, err := gossipwan.Listen(n.Gossip, s.lab.network, s.NodeID)
	if err != nil {
		return &settingError{"gossip", err.Error()}
	}
	n.GossipTransport = gossip
	host, _, _ := net.SplitHostPort(n.Gossip) // Listen has taken it apart already
	s.lab.network.Locate(n.PeerAddress, s.NodeID)
	s.lab.network.Locate(cmp.Or(n.GossipAdvertise, gossip.Address(host)), s.NodeID)
	return nil
}

// resolve turns host:port into ip:port; no host means every one.
func resolve(ctx context.Context, address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	if host == "" {
		return net.JoinHostPort("0.0.0.0", port), nil
	}
	if net.ParseIP(host) != nil {
		return address, nil
	}
	found, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return "", err
	}
	for _, ip := range found { // the first of the older kind: who listens at 0.0.0.0 hears no other
		if net.ParseIP(ip).To4() != nil {
			return net.JoinHostPort(ip, port), nil
		}
	}
	if len(found) == 0 {
		return "", fmt.Errorf("%q has no address", host)
	}
	return net.JoinHostPort(found[0], port), nil
}

// links is what links to the services of a node begin with that listens at an address. They are never another
// operator's: a client that follows one sends its token and an NHS number there.
func (s *settings) links(at net.Addr) string {
	if s.LinkURL != "" {
		return strings.TrimRight(s.LinkURL, "/")
	}
	if len(s.PublicURLs) > 0 {
		return strings.TrimRight(s.PublicURLs[0], "/")
	}
	host, port, err := net.SplitHostPort(at.String())
	if err != nil {
		return ""
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		host = "localhost"
		if name, err := os.Hostname(); err == nil && !s.Sandbox {
			host = cmp.Or(name, host)
		}
	}
	scheme := "http://"
	if s.certs != nil && s.certs.ServesTLS() {
		scheme = "https://"
	}
	return scheme + net.JoinHostPort(host, port)
}

// audiences are the URLs of the token endpoint: what a signed assertion may be for. The
// nodes of a sandbox share theirs, since clients reach any of them. It is safe for
// concurrent use.
type audiences struct {
	mu   sync.RWMutex
	urls map[string]bool
}

// add adds the endpoint of a node that listens at an address: on loopback under each of its
// names.
func (a *audiences) add(at net.Addr, tls bool) {
	host, port, err := net.SplitHostPort(at.String())
	if err != nil {
		return
	}
	hosts := []string{host}
	if ip, err := netip.ParseAddr(host); err == nil && (ip.IsLoopback() || ip.IsUnspecified()) {
		hosts = []string{"127.0.0.1", "localhost", "::1"}
	}
	scheme := "http://"
	if tls {
		scheme = "https://"
	}
	for _, h := range hosts {
		a.addURL(scheme + net.JoinHostPort(h, port))
	}
}

// addURL adds the endpoint of a node that clients reach under a URL.
func (a *audiences) addURL(url string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.urls == nil {
		a.urls = map[string]bool{}
	}
	a.urls[strings.TrimRight(url, "/")+"/oauth2/token"] = true
}

// has reports whether a URL is one of them, to the letter.
func (a *audiences) has(url string) bool {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.urls[url]
}

// authenticator is how the node identifies callers, and what assertions may be for where
// it gives out tokens.
func (s *settings) authenticator(tokens access.Tokens) (access.Authenticator, func(string) bool) {
	if s.Access == accessGateway {
		return access.Gateway{}, nil
	}
	if s.audiences == nil {
		s.audiences = &audiences{}
	}
	for _, url := range s.PublicURLs {
		s.audiences.addURL(url)
	}
	if s.Access == accessSandbox {
		return access.Sandbox{Tokens: tokens}, s.audiences.has
	}
	return access.Strict{Tokens: tokens}, s.audiences.has
}
