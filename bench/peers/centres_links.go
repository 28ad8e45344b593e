package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"vertebra/lab/wan"
)

const (
	// bestCentre has the shortest round trips to both others, so it is the best place for a leader.
	bestCentre = 0
	// middleCentre still reaches both others when the link between them is cut.
	middleCentre = 1
	// farthestCentre has the longest round trips.
	farthestCentre = 2
)

func centreName(centre int) string { return fmt.Sprintf("dc%d", centre+1) }

// links are the simulated links between the data centres. Vertebra's nodes apply the rules themselves, and the other
// systems' connections pass through this process. Package wan delays the bytes in both cases.
type links struct {
	rules   []wan.LinkRule
	network *wan.Network
}

// newLinks returns the links of bench/centres: the delays of the preset "uk", without jitter.
func newLinks() (links, error) {
	file, err := wan.Preset("uk", []string{centreName(0), centreName(1), centreName(2)})
	for i := range file.Links {
		file.Links[i].Jitter = 0
	}
	return links{file.Links, wan.NewNetwork(file.Conditions, rand.Float64)}, err
}

// String lists the one-way delays.
func (l links) String() string {
	var delays []string
	for _, rule := range l.rules {
		delay := milliseconds(time.Duration(rule.Delay))
		delays = append(delays, fmt.Sprintf("%s to %s %.0f ms", rule.From, rule.To, delay))
	}
	return strings.Join(delays, ", ")
}

func (l links) shortestRoundTrip() time.Duration {
	shortest := l.rules[0].Delay
	for _, rule := range l.rules {
		shortest = min(shortest, rule.Delay)
	}
	return 2 * time.Duration(shortest)
}

// setCuts replaces the cuts of the connections that pass through this process.
func (l links) setCuts(cuts []wan.CutRule) error {
	l.network.Change(wan.File{Links: l.rules, Cuts: cuts}.Conditions)
	return nil
}

// dial connects from one data centre to an address in the same or another one.
func (l links) dial(ctx context.Context, from, to int, address string) (net.Conn, error) {
	direct := func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	if from == to {
		return direct(ctx, address)
	}
	here, there := centreName(from), centreName(to)
	return wan.Dial(direct, l.network.Link(here, there), l.network.Link(there, here))(ctx, address)
}

// originFunc returns the data centre from which a connection comes. It may read from the connection, and returns the
// bytes to forward.
type originFunc func(conn io.Reader) (centre int, forward io.Reader, err error)

// relays forward connections over the links, for servers that cannot delay their own. The zero value has no relays.
type relays struct {
	cancels []context.CancelFunc
	running sync.WaitGroup
}

// serve forwards the listener's connections to the target in the data centre to. It takes ownership of the listener.
func (r *relays) serve(listener net.Listener, l links, origin originFunc, to int, target string) {
	ctx, cancel := context.WithCancel(context.Background())
	r.cancels = append(r.cancels, cancel)
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	r.running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			r.running.Go(func() { r.forward(ctx, near, l, origin, to, target) })
		}
	})
}

// forward copies in both directions until one end closes. The servers see any failure as a closed connection.
func (r *relays) forward(ctx context.Context, near net.Conn, l links, origin originFunc, to int, target string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = near.Close() })
	from, source, err := origin(near)
	if err != nil {
		return
	}
	far, err := l.dial(ctx, from, to, target)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = far.Close() })
	r.running.Go(func() {
		defer cancel()
		_, _ = io.Copy(far, source)
	})
	_, _ = io.Copy(near, far)
}

// close ends all relays and their connections.
func (r *relays) close() {
	for _, cancel := range r.cancels {
		cancel()
	}
	r.running.Wait()
}
