package node

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	"vertebra/api/framework/access"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/cli"
	"vertebra/consensus/dial"
	"vertebra/lab/gossipwan"
)

// ClusterName is the same for all clusters. They are distinguished by the ID generated at bootstrap.
const ClusterName = "vertebra"

// networkOf opens the peer listener and returns the network configuration, or nil for a standalone node. validate has
// ensured that all addresses are loopback unless there are certificates.
func networkOf(ctx context.Context, s Settings, with Deps) (*cluster.Network, error) {
	if s.BootstrapExpect == 1 && len(s.Join) == 0 && s.CertDirectory == nil { // standalone
		return nil, nil
	}
	peer, err := net.Listen("tcp", s.Peer)
	if err != nil {
		return nil, &cli.SettingError{Name: "peer", Reason: err.Error()}
	}
	n := &cluster.Network{
		Cluster: ClusterName, Peer: peer, PeerAddress: cmp.Or(s.AdvertisePeer, peer.Addr().String()),
		Join: s.Join, Expect: s.BootstrapExpect, HTTP: s.HTTP, GRPC: cmp.Or(s.AdvertiseGRPC, s.GRPC),
	}
	if s.OnPeers != nil {
		n.OnGossip = func(gossip string) {
			s.InternalPorts.add(peer.Addr().String(), gossip)
			s.OnPeers(peer.Addr().String(), gossip)
		}
	}
	err = s.addGossip(ctx, n, with)
	if err == nil && s.CertDirectory != nil {
		n.TLS = s.CertDirectory.Peer()
		n.Keys, err = s.CertDirectory.GossipKeys()
	}
	if err == nil && s.Lab.Network != nil {
		err = s.simulateNetwork(ctx, n)
	}
	if err != nil {
		_ = peer.Close() // no connection has been accepted
		return nil, err
	}
	return n, nil
}

// addGossip sets the gossip addresses. Host names are resolved once, so that an address cannot change between packets.
func (s Settings) addGossip(ctx context.Context, n *cluster.Network, with Deps) (err error) {
	if n.Gossip, err = resolve(ctx, s.Gossip); err != nil {
		return &cli.SettingError{Name: "gossip", Reason: err.Error()}
	}
	n.GossipAdvertise = s.AdvertiseGossip
	n.OnLookUp = func() func() {
		return with.reportWait("waiting for DNS to resolve advertise-gossip " + s.AdvertiseGossip)
	}
	if s.Lab.Network == nil || s.AdvertiseGossip == "" {
		return nil
	}
	// The simulated network must know the address before the node starts.
	if n.GossipAdvertise, err = resolve(ctx, s.AdvertiseGossip); err != nil {
		return &cli.SettingError{Name: "advertise-gossip", Reason: err.Error()}
	}
	return nil
}

// reloadKeys reloads the gossip keys from the certificate directory.
func (s Settings) reloadKeys(node *cluster.Node) error {
	if s.CertDirectory == nil {
		return nil
	}
	keys, err := s.CertDirectory.GossipKeys()
	if err != nil {
		return err
	}
	return node.RotateGossipKeys(keys)
}

// simulateNetwork routes peer connections and gossip through the simulated network.
func (s Settings) simulateNetwork(ctx context.Context, n *cluster.Network) error {
	var dialer net.Dialer
	n.Dial = s.Lab.Network.Dial(s.NodeID, func(ctx context.Context, address string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", address)
	})
	gossip, err := gossipwan.Listen(n.Gossip, s.Lab.Network, s.NodeID)
	if err != nil {
		return &cli.SettingError{Name: "gossip", Reason: err.Error()}
	}
	n.GossipTransport = gossip
	host, _, _ := net.SplitHostPort(n.Gossip) // Listen has validated it
	peer, err := resolve(ctx, n.PeerAddress)  // the peers dial this form
	if err != nil {
		return &cli.SettingError{Name: "advertise-peer", Reason: err.Error()}
	}
	s.Lab.Network.Locate(peer, s.NodeID)
	s.Lab.Network.Locate(cmp.Or(n.GossipAdvertise, gossip.Address(host)), s.NodeID)
	return nil
}

// resolve converts host:port to ip:port. An empty host means all interfaces.
func resolve(ctx context.Context, address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	if host == "" {
		return net.JoinHostPort("0.0.0.0", port), nil
	}
	if !dial.IsName(host) {
		return address, nil
	}
	ips, err := new(dial.Dialer).LookUp(ctx, host)
	if err != nil {
		return "", err
	}
	// Prefer IPv4, which is all that a listener on 0.0.0.0 receives.
	ip := ips[max(slices.IndexFunc(ips, netip.Addr.Is4), 0)]
	return net.JoinHostPort(ip.String(), port), nil
}

// links returns the base URL for links in responses, given the node's listening address. It must point to this
// deployment, because a client that follows a link sends its token and an NHS number.
func (s *Settings) links(at net.Addr) string {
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
	if s.CertDirectory != nil && s.CertDirectory.ServesTLS() {
		scheme = "https://"
	}
	return scheme + net.JoinHostPort(host, port)
}

// Audiences is the set of token endpoint URLs that a client assertion may name in its aud claim. The nodes of a sandbox
// share one set, because a client may use any of them. It is safe for concurrent use.
type Audiences struct {
	mu   sync.RWMutex
	urls map[string]bool
}

// add adds the token endpoint for a listening address. A loopback or wildcard address adds every loopback name.
func (a *Audiences) add(at net.Addr, tls bool) {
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

// addURL adds the token endpoint under a base URL.
func (a *Audiences) addURL(url string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.urls == nil {
		a.urls = map[string]bool{}
	}
	a.urls[strings.TrimRight(url, "/")+"/oauth2/token"] = true
}

// has reports whether the set contains exactly url.
func (a *Audiences) has(url string) bool {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.urls[url]
}

// authenticator returns the authenticator for the access mode and, if the node issues tokens, the function that
// validates an assertion's audience.
func (s *Settings) authenticator(tokens access.Tokens) (access.Authenticator, func(string) bool) {
	if s.Access == AccessGateway {
		return access.Gateway{}, nil
	}
	if s.Audiences == nil {
		s.Audiences = &Audiences{}
	}
	for _, url := range s.PublicURLs {
		s.Audiences.addURL(url)
	}
	if s.Access == AccessSandbox {
		return access.Sandbox{Tokens: tokens}, s.Audiences.has
	}
	return access.Strict{Tokens: tokens}, s.Audiences.has
}
