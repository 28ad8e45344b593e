package leaders

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/keepalive"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const (
	// askedEvery is the mean interval between routing updates. Thousands of clients may poll, and an outdated route
	// costs only one hop.
	askedEvery = 10 * time.Second
	// patience is the timeout of one Leaders call.
	patience = 5 * time.Second
)

// Conns holds connections to the nodes of a cluster. It is safe for concurrent use.
//
// A call on a connection whose node is down goes to another node, so a generated client may keep its connection. A call
// that is in progress when its node fails is not repeated.
type Conns struct {
	node    *grpc.ClientConn
	options []grpc.DialOption
	led     atomic.Pointer[[]led]
	end     context.CancelFunc
	asking  sync.WaitGroup
	// fallbacks lists the connections that can replace a failed one, best first.
	fallbacks atomic.Pointer[[]*grpc.ClientConn]
	// leaders maps the addresses of leaders and other nodes to connections. A node that is no longer listed is kept
	// while it is connected.
	leaders map[string]*grpc.ClientConn
}

// led maps a range of slots to its leader.
type led struct {
	first, last record.Slot
	leader      *grpc.ClientConn
}

// Dial connects to a node and fetches the shard leaders. It refreshes them about every ten seconds until Close, using
// the outgoing metadata of ctx. Supply a token that expires through grpc.WithPerRPCCredentials instead. The options
// apply to all connections.
//
// Dial returns the gRPC error if the node is unreachable or does not support the Leaders method.
func Dial(ctx context.Context, target string, options ...grpc.DialOption) (*Conns, error) {
	// Keepalives detect a dead peer quickly. TCP alone would leave calls hanging for about 15 minutes.
	keepalives := grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 20 * time.Second, Timeout: 5 * time.Second})
	c := &Conns{leaders: map[string]*grpc.ClientConn{}}
	c.fallbacks.Store(new([]*grpc.ClientConn))
	c.options = slices.Concat([]grpc.DialOption{keepalives}, options, c.failoverOptions())
	node, err := grpc.NewClient(target, c.options...)
	if err != nil {
		return nil, err
	}
	asking, end := context.WithCancel(context.WithoutCancel(ctx))
	c.node, c.end = node, end
	if err := c.ask(ctx); err != nil {
		_ = c.Close() // report the original error
		return nil, err
	}
	c.asking.Go(func() { c.keepAsking(asking) })
	return c, nil
}

// Of returns the connection to use for writes to a patient. This is the shard leader's if it is known and ready, and
// otherwise the connection to the node passed to Dial.
func (c *Conns) Of(nhsNumber string) *grpc.ClientConn {
	slot, all := record.Subject(nhsNumber).Slot(), *c.led.Load()
	i, found := slices.BinarySearchFunc(all, slot, func(l led, slot record.Slot) int {
		switch {
		case l.last < slot:
			return -1
		case l.first > slot:
			return 1
		}
		return 0
	})
	if found && isReady(all[i].leader) {
		return all[i].leader
	}
	return c.node
}

// Node returns the connection to the node passed to Dial. Use it for everything except single-patient writes.
func (c *Conns) Node() *grpc.ClientConn { return c.node }

// Close closes all connections and cancels their calls.
func (c *Conns) Close() error {
	c.end()
	c.asking.Wait()
	for _, leader := range c.leaders {
		_ = leader.Close() // fails only if already closed
	}
	return c.node.Close()
}

func (c *Conns) keepAsking(ctx context.Context) {
	for {
		select {
		case <-time.After(askedEvery/2 + rand.N(askedEvery)): // jitter spreads the clients out
			_ = c.ask(ctx) // on failure, keep the previous routes
		case <-ctx.Done():
			return
		}
	}
}

// ask refreshes the routes, and closes the inactive connections to nodes that are no longer listed.
func (c *Conns) ask(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	response, err := vertebrav1.NewLocatorClient(c.node).Leaders(ctx, &vertebrav1.LeadersRequest{})
	if err != nil {
		return err
	}
	all := make([]led, 0, len(response.GetLeaders()))
	fallbacks := []*grpc.ClientConn{c.node}
	for _, l := range response.GetLeaders() { // these come first, because they are in the same data centre
		leader, err := c.connect(l.GetAddress())
		if err != nil {
			return err
		}
		fallbacks = append(fallbacks, leader)
		all = append(all, led{record.Slot(l.GetFirstSlot()), record.Slot(l.GetLastSlot()), leader})
	}
	for _, address := range response.GetNodes() {
		if conn, err := c.connect(address); err == nil { // the other nodes are still useful
			fallbacks = append(fallbacks, conn)
		}
	}
	c.led.Store(&all)
	maps.DeleteFunc(c.leaders, func(_ string, leader *grpc.ClientConn) bool {
		if slices.Contains(fallbacks, leader) {
			return false
		}
		state := leader.GetState()
		if state != connectivity.Idle && state != connectivity.TransientFailure { // a call may still be using it
			fallbacks = append(fallbacks, leader)
			return false
		}
		_ = leader.Close() // fails only if already closed
		return true
	})
	c.fallbacks.Store(&fallbacks)
	return nil
}

// connect returns the connection to a discovered node, and starts to open it. The node is verified with the same
// transport credentials as the one passed to Dial.
func (c *Conns) connect(address string) (_ *grpc.ClientConn, err error) {
	conn := c.leaders[address]
	if conn == nil {
		if conn, err = grpc.NewClient(address, c.options...); err != nil {
			return nil, err
		}
		c.leaders[address] = conn
	}
	conn.Connect()
	return conn, nil
}
