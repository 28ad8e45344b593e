package simulation

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/outside"
	"vertebra/lab/simntp"
	"vertebra/storage/record"
)

// clockServerDelay is the round trip to a healthy clock server.
const clockServerDelay = 300 * time.Microsecond

// clockServers are the two NTP servers of a machine.
type clockServers struct {
	servers [2]simntp.Server
	// client is that of the machine's latest node, and current the server to which that has a socket.
	client  atomic.Pointer[outside.Servers]
	current atomic.Pointer[simntp.Server]
}

func (m *machine) hasClockServers() bool {
	return slices.Contains(m.world.plan.Shape.WithClockServers, m.number)
}

// connect returns the clock of a node that starts. now reads the machine's own clock.
func (c *clockServers) connect(now func() time.Time) outside.Clock {
	addresses := []string{"first:123", "second:123"}
	c.setFaults(simntp.Faults{}, len(c.servers))
	client := outside.NewServers(addresses, func(_ context.Context, _, address string) (net.Conn, error) {
		server := &c.servers[slices.Index(addresses, address)]
		c.current.Store(server)
		return server.Dial(address), nil
	}, now)
	c.client.Store(client)
	return client
}

// setFaults gives faults to a number of the servers.
func (c *clockServers) setFaults(f simntp.Faults, count int) {
	f.Delay += clockServerDelay
	for i := range count {
		c.servers[i].SetFaults(f)
	}
}

// hold keeps the responses from the machine, until release is called.
func (c *clockServers) hold() (release func()) {
	first, second := c.servers[0].Hold(), c.servers[1].Hold()
	return func() {
		first()
		second()
	}
}

func (c *clockServers) step(by time.Duration) {
	for i := range c.servers {
		c.servers[i].Step(by)
	}
}

// instant returns the result that a query would have now, without sending one.
func (c *clockServers) instant(own time.Time) lease.Instant {
	floor, err := c.client.Load().Floor()
	if err != nil {
		return lease.Instant{Own: own, Outside: lease.Unreadable}
	}
	return lease.Instant{Own: own, Outside: time.Duration(c.current.Load().Now().UnixNano()), Series: floor.Series}
}

// clockServerFaults returns the faults of a machine's clock servers. Each first lasts alone, and then through a pause.
func clockServerFaults() []faultKind {
	misbehaving := func(name string, f simntp.Faults, step time.Duration) faultKind {
		return faultKind{name: "clock server " + name, longest: 3 * time.Second, reach: alone, run: func(b injection) bool {
			servers := &b.m.clockServers
			defer servers.setFaults(simntp.Faults{}, len(servers.servers))
			servers.setFaults(f, 1+b.rng.IntN(len(servers.servers)))
			servers.step(step)
			b.checkReadable()
			return b.pause(func() { servers.step(step) })
		}}
	}
	return []faultKind{
		misbehaving("is silent", simntp.Faults{Silent: true}, 0),
		misbehaving("is slow", simntp.Faults{Delay: 15 * time.Millisecond}, 0),
		misbehaving("is too slow", simntp.Faults{Delay: 150 * time.Millisecond}, 0),
		misbehaving("drops queries", simntp.Faults{MinInterval: 50 * time.Millisecond}, 0),
		misbehaving("refuses queries", simntp.Faults{MinInterval: 200 * time.Millisecond, Kisses: true}, 0),
		misbehaving("duplicates", simntp.Faults{Duplicates: true}, 0),
		misbehaving("steps back", simntp.Faults{}, -time.Minute),
		misbehaving("steps forward", simntp.Faults{}, time.Minute),
	}
}

// checkReadable reads at the fault's machine for two seconds, and reports a finding if a read fails. The cluster must
// have been healthy.
func (b injection) checkReadable() {
	for range 40 {
		err := b.m.ask(func(ctx context.Context, node *cluster.Node) error {
			view, err := node.View(ctx, record.Subject(b.Kind), base.Freshness{})
			if err != nil {
				return err
			}
			view.Close()
			return nil
		})
		if err != nil {
			b.w.report("not served", "%s cannot read (%s): %v", b.m.name, b.Kind, err)
			return
		}
		b.w.sleep(50 * time.Millisecond)
	}
}

// addClockServers replaces the host's clock of half of the machines with clock servers, and adds three faults of each
// such machine's servers at the start of the plan.
func (p *plan) addClockServers() {
	d := newRand(p.Seed, "clock servers")
	for number := 1; number <= p.Shape.Nodes; number++ {
		if d.IntN(2) == 0 || slices.Contains(p.Shape.WithoutHostClock, number) {
			continue
		}
		p.Shape.WithClockServers = append(p.Shape.WithClockServers, number)
		for range 3 {
			kind := oneOf(d, clockServerFaults()...)
			p.Faults = slices.Insert(p.Faults, 0, fault{
				Kind: kind.name, After: time.Second, Lasts: upTo(d, kind.longest).Round(time.Millisecond),
				Machine: number, Rush: true, Seed: d.Uint64(),
			})
		}
	}
}
