package dial

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// LookupTimeout limits a look-up. It allows for two silent name servers, or for a second attempt at each of two.
	LookupTimeout = 20 * time.Second
	// patience is how long a dial waits for a look-up or an address before it also tries the next possibility.
	patience = 300 * time.Millisecond
)

// Dialer opens TCP connections. The zero value is ready to use, and it is safe for concurrent use.
type Dialer struct {
	// If set, Timeout limits a connection attempt, not counting the look-up.
	Timeout time.Duration
	// If set, Resolve replaces the system's resolver, and Connect the system's sockets.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	Connect func(ctx context.Context, network, address string) (net.Conn, error)

	mu    sync.Mutex
	names map[string]*name
}

// DialContext is like [net.Dialer.DialContext].
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return d.dial(ctx, network, address, func(last result) []netip.Addr { return last.ifRecent() })
}

// DialTCP is DialContext for TCP, in the form that gRPC takes. gRPC ignores HTTPS_PROXY once it has a dialler, so a
// client that honours that variable must use this only where no proxy applies.
func (d *Dialer) DialTCP(ctx context.Context, address string) (net.Conn, error) {
	return d.DialContext(ctx, "tcp", address)
}

// DialPeer connects to a server whose identity the caller verifies, so that an outdated address is harmless. If the name
// does not resolve promptly, it also tries the name's last result, however old, and other, unless that is zero.
func (d *Dialer) DialPeer(ctx context.Context, address string, other netip.Addr) (net.Conn, error) {
	return d.dial(ctx, "tcp", address, func(last result) (all []netip.Addr) {
		for _, ip := range slices.Concat(last.ifRecent(), []netip.Addr{other}, last.ips) {
			if ip.IsValid() && !slices.Contains(all, ip) {
				all = append(all, ip)
			}
		}
		return all
	})
}

// dial connects to an address. fallback returns the IP addresses to try if the look-up is slow or fails.
func (d *Dialer) dial(
	ctx context.Context, network, address string, fallback func(last result) []netip.Addr,
) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !IsName(host) {
		return d.connect(ctx, network, []string{address})
	}
	l := d.lookUp(host)
	var tried []netip.Addr
	var failure error
	if !l.await(ctx, time.After(patience)) || l.err != nil {
		tried = fallback(d.last(host))
	}
	if len(tried) > 0 {
		conn, err := d.connect(ctx, network, withPort(tried, port))
		if err == nil {
			return conn, nil
		}
		failure = err
	}
	if !l.await(ctx, nil) {
		return nil, errors.Join(failure, &net.OpError{Op: "dial", Net: network, Err: interrupted(ctx, host)})
	}
	if l.err != nil {
		return nil, errors.Join(failure, &net.OpError{Op: "dial", Net: network, Err: l.err})
	}
	untried := slices.DeleteFunc(slices.Clone(l.ips), func(ip netip.Addr) bool { return slices.Contains(tried, ip) })
	if len(untried) == 0 {
		return nil, failure
	}
	return d.connect(ctx, network, withPort(untried, port))
}

// IsName reports whether a host needs a look-up.
func IsName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != ""
}

// withPort returns the addresses in the order in which to try them. It alternates the families, as RFC 8305 asks, so that
// a silent family delays the other by only one attempt. Each family keeps its order, and the first address stays first.
func withPort(ips []netip.Addr, port string) (addresses []string) {
	var first, second []netip.Addr
	for _, ip := range ips {
		if ip.Unmap().Is4() == ips[0].Unmap().Is4() {
			first = append(first, ip)
		} else {
			second = append(second, ip)
		}
	}
	for i := range max(len(first), len(second)) {
		for _, family := range [][]netip.Addr{first, second} {
			if i < len(family) {
				addresses = append(addresses, net.JoinHostPort(family[i].String(), port))
			}
		}
	}
	return addresses
}

// attempt is the result of connecting to one address.
type attempt struct {
	conn net.Conn
	err  error
}

// connect returns the first connection to one of the addresses, or the first error. It tries the next address when one
// fails or is slow, as RFC 8305 describes, so that a dead one does not use up the timeout.
func (d *Dialer) connect(ctx context.Context, network string, addresses []string) (net.Conn, error) {
	connect := d.Connect
	if connect == nil {
		connect = new(net.Dialer).DialContext
	}
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	if len(addresses) == 1 {
		return connect(ctx, network, addresses[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended, returned := make(chan attempt), make(chan struct{})
	defer close(returned)
	try := func(address string) {
		conn, err := connect(ctx, network, address)
		select {
		case ended <- attempt{conn, err}:
		case <-returned:
			if err == nil {
				_ = conn.Close() // another address was quicker
			}
		}
	}
	var failures []error
	for started := 0; len(failures) < len(addresses); {
		var slow <-chan time.Time
		if started < len(addresses) {
			go try(addresses[started])
			started, slow = started+1, time.After(patience)
		}
		select {
		case a := <-ended:
			if a.err == nil {
				return a.conn, nil
			}
			failures = append(failures, a.err)
		case <-slow:
		}
	}
	return nil, failures[0]
}
