package gossipwan

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"

	"vertebra/lab/wan"
)

// Transport is a memberlist transport that sends over simulated links.
type Transport struct {
	*memberlist.NetTransport
	network *wan.Network
	self    string
	dial    func(ctx context.Context, address string) (net.Conn, error)
}

// Listen opens the sockets of one node at an address, "ip:port"; port 0 is any free
// one. Memberlist closes it.
func Listen(address string, network *wan.Network, self string) (*Transport, error) {
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("gossipwan: %w", err)
	}
	number, err := strconv.ParseUint(service, 10, 16)
	if err != nil || net.ParseIP(host) == nil {
		return nil, fmt.Errorf("gossipwan: address %q: want ip:port", address)
	}
	sockets, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{host}, BindPort: int(number),
		Logger: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug), // it would log expected socket closures
	})
	if err != nil {
		return nil, fmt.Errorf("gossipwan: %w", err)
	}
	var dialer net.Dialer
	return &Transport{NetTransport: sockets, network: network, self: self,
		dial: network.Dial(self, func(ctx context.Context, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		})}, nil
}

// Address is where the node gossips, on the host that it listens at.
func (t *Transport) Address(host string) string {
	return net.JoinHostPort(host, strconv.Itoa(t.GetAutoBindPort()))
}

// WriteTo implements memberlist.Transport. Like UDP, it does not report lost packets.
func (t *Transport) WriteTo(packet []byte, address string) (time.Time, error) {
	there, ok := t.network.Place(address)
	if !ok {
		return t.NetTransport.WriteTo(packet, address)
	}
	link, now := t.network.Link(t.self, there), time.Now()
	if link.Conditions() == (wan.Conditions{}) {
		return t.NetTransport.WriteTo(packet, address)
	}
	kept := bytes.Clone(packet) // memberlist uses its buffer again
	link.Send(len(kept), func() {
		_, _ = t.NetTransport.WriteTo(kept, address) // an error is a lost packet
	})
	return now, nil
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *Transport) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	return t.WriteTo(packet, to.Addr)
}

// DialTimeout implements memberlist.Transport.
func (t *Transport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, err := t.dial(ctx, address)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("gossipwan: %s: not reached in %v", address, timeout)
	}
	return conn, err
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *Transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(to.Addr, timeout)
}
