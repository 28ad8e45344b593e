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

// Conns holds connections to one node and to the shard leaders in its data centre. It is safe for concurrent use.
type Conns struct {
	node    *grpc.ClientConn
	options []grpc.DialOption
	led     atomic.Pointer[[]led]
	end     context.CancelFunc
	asking  sync.WaitGroup
	// leaders maps addresses to connections. A former leader is kept while it is connected, because it is likely to
	// lead again.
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
	options = append([]grpc.DialOption{grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 20 * time.Second, Timeout: 5 * time.Second})}, options...)
	node, err := grpc.NewClient(target, options...)
	if err != nil {
		return nil, err
	}
	asking, end := context.WithCancel(context.WithoutCancel(ctx))
	c := &Conns{node: node, options: options, end: end, leaders: map[string]*grpc.ClientConn{}}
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
	if !found {
		return c.node
	}
	switch leader := all[i].leader; leader.GetState() {
	case connectivity.Ready:
		return leader
	case connectivity.Idle: // connect in the background, because the node may be down
		leader.Connect()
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

// ask refreshes the routes, and closes the inactive connections to former leaders.
func (c *Conns) ask(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	response, err := vertebrav1.NewLocatorClient(c.node).Leaders(ctx, &vertebrav1.LeadersRequest{})
	if err != nil {
		return err
	}
	all := make([]led, 0, len(response.GetLeaders()))
	for _, l := range response.GetLeaders() {
		leader := c.leaders[l.GetAddress()]
		if leader == nil {
			if leader, err = grpc.NewClient(l.GetAddress(), c.options...); err != nil {
				return err
			}
			leader.Connect()
			c.leaders[l.GetAddress()] = leader
		}
		all = append(all, led{record.Slot(l.GetFirstSlot()), record.Slot(l.GetLastSlot()), leader})
	}
	c.led.Store(&all)
	maps.DeleteFunc(c.leaders, func(_ string, leader *grpc.ClientConn) bool {
		if slices.ContainsFunc(all, func(l led) bool { return l.leader == leader }) {
			return false
		}
		state := leader.GetState()
		if state != connectivity.Idle && state != connectivity.TransientFailure { // a call may still be using it
			return false
		}
		_ = leader.Close() // fails only if already closed
		return true
	})
	return nil
}
