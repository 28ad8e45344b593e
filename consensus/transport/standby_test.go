package transport

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/simnet"
)

// simulatedPair is the nodes a and b on hosts of their own.
type simulatedPair struct {
	nodes [2]*Node
	hosts [2]*simnet.Host
}

func newSimulatedPair(t *testing.T, seed uint64, link simnet.Conditions, change func(*Config)) (p simulatedPair) {
	bus := simnet.NewBus(nil)
	go bus.Run()
	t.Cleanup(bus.Close)
	network := simnet.NewNetwork(bus, seed)
	addresses := map[string]string{"a": "10.0.0.1:7080", "b": "10.0.0.2:7080"}
	for i, name := range []string{"a", "b"} {
		host := network.Host(addresses[name])
		p.hosts[i] = host
		p.nodes[i] = echo(t, newMemoryNetwork(), name, func(c *Config) {
			c.Listener = host.Listen(7080)
			c.Dial = func(ctx context.Context, to string) (net.Conn, error) { return host.Dial(ctx, addresses[to]) }
			if change != nil {
				change(c)
			}
		})
	}
	p.hosts[0].To(p.hosts[1]).Degrade(link)
	p.hosts[1].To(p.hosts[0]).Degrade(link)
	return p
}

// call makes a call from one node to the other.
func (p simulatedPair) call(ctx context.Context, from int) error {
	_, err := p.nodes[from].Call(ctx, p.nodes[1-from].self, 1, nil)
	return err
}

func (p simulatedPair) connections() int64 { return p.nodes[0].count.connections.Load() }

// The jitter lets the greetings and their responses arrive in any order.
func TestSimultaneousDialsLoseNoCall(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			p := newSimulatedPair(t, seed, simnet.Conditions{Jitter: 20 * time.Millisecond}, nil)
			var calling sync.WaitGroup
			for from := range p.nodes {
				calling.Go(func() {
					for range 5 {
						if err := p.call(t.Context(), from); err != nil {
							t.Errorf("seed %d, node %d: %v", seed, from, err)
						}
					}
				})
			}
			calling.Wait()
			if p.connections() != 1 {
				t.Errorf("seed %d: %d connections", seed, p.connections())
			}
		})
	}
}

func TestAForgottenConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t, 1, simnet.Conditions{Delay: 35 * time.Millisecond}, nil)
		await(t, "a call", func() bool { return p.call(t.Context(), 0) == nil })
		p.nodes[0].TakeLinkCounts("b@1")
		p.hosts[0].To(p.hosts[1]).DropConnections()
		began := time.Now()
		await(t, "a call", func() bool { return p.call(t.Context(), 1) == nil })
		if took := time.Since(began); took > time.Second || p.connections() != 2 {
			t.Errorf("a call succeeded after %v, with %d connections", took, p.connections())
		}
		if counts := p.nodes[0].TakeLinkCounts("b@1"); counts.Connections+counts.LongSilences > 0 {
			t.Errorf("the link counts as intermittent: %+v", counts)
		}
	})
}

// A peer that is silent for a while, on old and new connections alike, keeps its session and the calls in flight.
func TestAPauseKeepsTheConnection(t *testing.T) {
	for pause := 400 * time.Millisecond; pause < 1700*time.Millisecond; pause += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			p := newSimulatedPair(t, 1, simnet.Conditions{Delay: 10 * time.Millisecond}, nil)
			await(t, "a call", func() bool { return p.call(t.Context(), 0) == nil })
			time.AfterFunc(pause, p.hosts[1].To(p.hosts[0]).Degrade(simnet.Conditions{Cut: true}))
			err := p.call(t.Context(), 0)
			time.Sleep(time.Second)
			if err != nil || p.connections() != 1 {
				t.Errorf("after a pause of %v: %v, with %d connections", pause, err, p.connections())
			}
		})
	}
}

func TestTryConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t, 1, simnet.Conditions{}, nil)
		await(t, "a call", func() bool { return p.call(t.Context(), 0) == nil })
		if err := p.nodes[1].TryConnection(t.Context(), "a@1"); err != nil {
			t.Error(err)
		}
		_ = p.nodes[0].config.Listener.Close()
		if err := p.nodes[1].TryConnection(t.Context(), "a@1"); err == nil {
			t.Error("a closed port accepted a connection")
		}
		if err := p.call(t.Context(), 1); err != nil || p.connections() != 1 {
			t.Errorf("the session was disturbed: %v, with %d connections", err, p.connections())
		}
	})
}

func TestACancelledCallEndsAtThePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan time.Time, 1)
		p := newSimulatedPair(t, 1, simnet.Conditions{}, func(c *Config) {
			c.OnCall = func(ctx context.Context, _ Peer, _ byte, _ []byte) ([]byte, error) {
				<-ctx.Done()
				ended <- time.Now()
				return nil, ctx.Err()
			}
		})
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		err := p.call(ctx, 0)
		if late := time.Now(); (<-ended).Sub(late) > 10*time.Millisecond {
			t.Errorf("the handler ran on for %v after %v", time.Since(late), err)
		}
	})
}

// Frames that arrive a second late must not pass for contact.
func TestALateResponseToAPingIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSimulatedPair(t, 1, simnet.Conditions{}, nil)
		await(t, "a call", func() bool { return p.call(t.Context(), 0) == nil })
		for from := range p.hosts {
			p.hosts[from].To(p.hosts[1-from]).Degrade(simnet.Conditions{Delay: 600 * time.Millisecond})
		}
		time.Sleep(5 * time.Second)
		if c := p.nodes[0].Contact("b@1"); c.Ignored < 700*time.Millisecond || c.Silence > 300*time.Millisecond {
			t.Errorf("got %+v", c)
		}
	})
}
