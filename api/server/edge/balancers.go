package edge

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// headerForwardedFor lists the addresses that a request has come from. Each proxy appends that of its own client.
const headerForwardedFor = "X-Forwarded-For"

// Balancers holds the addresses of the load balancers that the operator has named. Any client can send
// X-Forwarded-For, so only the entries that these balancers have written are trusted.
type Balancers []netip.Prefix

// ParseBalancers parses IP addresses and networks such as 10.0.0.0/24.
func ParseBalancers(texts []string) (Balancers, error) {
	var balancers Balancers
	for _, text := range texts {
		if address, err := netip.ParseAddr(text); err == nil {
			address = address.Unmap()
			balancers = append(balancers, netip.PrefixFrom(address, address.BitLen()))
			continue
		}
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("%q is neither an IP address nor a network such as 10.0.0.0/24", text)
		}
		if network.Bits() == 0 {
			return nil, fmt.Errorf("%q would let every client choose its address in the audit log", text)
		}
		balancers = append(balancers, network)
	}
	return balancers, nil
}

func (b Balancers) contains(address netip.Addr) bool {
	address = address.Unmap().WithZone("")
	return slices.ContainsFunc(b, func(network netip.Prefix) bool { return network.Contains(address) })
}

// client returns the host and port of the client behind a connection from remote, given the values of X-Forwarded-For.
// It follows the entries from the last, for as long as a balancer has written them and they are addresses.
func (b Balancers) client(remote string, forwarded []string) string {
	peer, err := netip.ParseAddrPort(remote)
	if err != nil || !b.contains(peer.Addr()) {
		return remote
	}
	for _, entry := range slices.Backward(strings.Split(strings.Join(forwarded, ","), ",")) {
		address, ok := parseForwarded(entry)
		if !ok {
			break
		}
		remote = netip.AddrPortFrom(address, 0).String()
		if !b.contains(address) {
			break
		}
	}
	return remote
}

// parseForwarded parses an entry of X-Forwarded-For, to which some balancers add the port. It drops an IPv6 zone, which
// can be any text.
func parseForwarded(entry string) (address netip.Addr, ok bool) {
	entry = strings.TrimSpace(entry)
	if withPort, err := netip.ParseAddrPort(entry); err == nil {
		entry = withPort.Addr().String()
	}
	address, err := netip.ParseAddr(entry)
	return address.Unmap().WithZone(""), err == nil
}

// withClients wraps a handler so that the RemoteAddr of a request from a balancer is that of the balancer's client.
func (b Balancers) withClients(next http.Handler) http.Handler {
	if len(b) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		forwarded := *r
		forwarded.RemoteAddr = b.client(r.RemoteAddr, r.Header[headerForwardedFor])
		next.ServeHTTP(w, &forwarded)
	})
}
