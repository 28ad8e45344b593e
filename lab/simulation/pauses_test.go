package simulation

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/outside"
)

// hostClock is the clock of a virtual machine's host. It keeps running while the machine is paused.
type hostClock struct {
	ahead atomic.Int64 // nanoseconds
	fails atomic.Bool
}

func (c *hostClock) read() (time.Time, error) {
	if c.fails.Load() {
		return time.Time{}, errors.New("the host does not report its time")
	}
	return time.Now().Add(time.Duration(c.ahead.Load())), nil
}

// describe returns what the machine's node finds out about its hypervisor.
func (m *machine) describe() cluster.Machine {
	s := m.world.plan.Shape
	described := cluster.Machine{Virtual: s.Virtual}
	if m.hasClockServers() {
		described.Outside = m.clockServers.connect(m.clock.Peek)
	} else if s.Virtual && !slices.Contains(s.WithoutHostClock, m.number) {
		described.Outside = outside.Device(func() (time.Time, error) {
			defer m.clock.Now() // the goroutine may stall after this reading too
			return m.hostClock.read()
		})
	}
	return described
}

// instant reads all of the machine's clocks without yielding.
func (m *machine) instant() lease.Instant {
	now := lease.Instant{Own: m.clock.Peek()}
	if m.hasClockServers() {
		return m.clockServers.instant(now.Own)
	}
	if m.describe().Outside == nil {
		return now
	}
	now.Outside = lease.Unreadable
	if host, err := m.hostClock.read(); err == nil {
		now.Outside = time.Duration(host.UnixNano())
	}
	return now
}

// pauseFaults returns the faults of a hypervisor. Only the option -pauses adds them to a plan.
func pauseFaults() []faultKind {
	return []faultKind{
		{name: "paused", longest: 8 * time.Second, run: func(b injection) bool { return b.pause(func() {}) }},
		{name: "migrated", longest: 3 * time.Second, run: func(b injection) bool {
			step := oneOf(b.rng, -time.Minute, time.Minute)
			return b.pause(func() { b.m.hostClock.ahead.Add(int64(step)) })
		}},
		{name: "paused and host clock fails", longest: 3 * time.Second, run: func(b injection) bool {
			defer b.m.hostClock.fails.Store(false)
			return b.pause(func() { b.m.hostClock.fails.Store(true) })
		}},
	}
}

// pause stops a machine together with its own clocks, and calls meanwhile before it resumes. Its wall clock is corrected
// a little later.
func (b injection) pause(meanwhile func()) bool {
	if !locksAreWaits {
		return false
	}
	corrected := upTo(b.rng, 3*time.Second)
	b.w.noteSkew(b.Lasts+corrected, -b.Lasts)
	resume := b.m.clock.Stop()
	thaw := b.freeze()
	release := b.m.clockServers.hold()
	b.hold(meanwhile, resume, thaw, release)
	b.w.sleep(corrected)
	b.m.clock.Shift(b.Lasts)
	return true
}

// addPauses makes the plan's machines virtual, a third of them without a host clock, and inserts pauses before half of
// its faults.
func (p *plan) addPauses() {
	d := newRand(p.Seed, "pauses")
	p.Shape.Virtual = true
	for number := 1; number <= p.Shape.Nodes; number++ {
		if d.IntN(3) == 0 {
			p.Shape.WithoutHostClock = append(p.Shape.WithoutHostClock, number)
		}
	}
	for i := len(p.Faults) - 1; i >= 0; i-- {
		if d.IntN(2) == 0 {
			continue
		}
		kind, next := oneOf(d, pauseFaults()...), &p.Faults[i]
		pause := fault{
			Kind: kind.name, After: next.After, Lasts: upTo(d, kind.longest).Round(time.Millisecond),
			Machine: oneOf(d, 0, 1+d.IntN(p.Shape.Nodes)), Shard: d.IntN(p.Shape.Shards + 1), Rush: true, Seed: d.Uint64(),
		}
		next.After = upTo(d, 5*time.Second).Round(time.Millisecond)
		p.Faults = slices.Insert(p.Faults, i, pause)
	}
	p.addClockServers()
}
