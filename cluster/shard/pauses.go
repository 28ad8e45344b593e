package shard

import (
	"context"
	"time"

	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/outside"
)

// Machine describes how a node can notice that its machine was paused. The zero value is a machine without a
// hypervisor.
type Machine struct {
	// Virtual means that the machine may have a hypervisor.
	Virtual bool
	// If set, Outside is a clock that keeps running while the machine is paused.
	Outside outside.Clock
	// CountsPauses is the operator's statement that the machine's clocks keep running while it is paused.
	CountsPauses bool
	// If set, Kernel recognises the nodes that share the machine.
	Kernel Kernel
	// Remedy is the advice to an operator if the node cannot rely on its clocks.
	Remedy string
}

// Timing returns how a node on the machine measures its leases and the age of its replicas.
func (m Machine) Timing() lease.Timing {
	return lease.ChooseTiming(m.Virtual, m.Outside != nil, m.CountsPauses)
}

// Machine returns the description of the node's machine.
func (h *Host) Machine() Machine { return h.pauses.machine }

// outsidePatience is how long a read waits for the outside clock on idle cores, before it asks its leader instead.
const outsidePatience = 20 * time.Millisecond

// pauseGuard applies a node's [lease.Timing], so that no pause makes a read stale, or older than it allowed.
//
// A read first checks each of its replicas by the node's own clocks, which needs no system call, and collects what it
// has relied on in a [reliance]. It then calls confirm, which reads the outside clock once for all of them.
type pauseGuard struct {
	clock      Clock
	disk       Disk
	machine    Machine
	timing     lease.Timing
	neighbours neighbours
	watch      pauseWatch
}

// reliance has the earliest readings from which a read has measured. Each is nil if there is none.
type reliance struct {
	// lease is the start of a lease, and age is when a replica was last known to be current.
	lease, age *lease.Instant
}

// now returns the start of an interval, by all the clocks by which the node measures. It does not block. The result may
// predate a pause that has just ended, so it must not end an interval.
func (g *pauseGuard) now() lease.Instant {
	own := g.clock.Now()
	if g.timing != lease.OutsideClock {
		return lease.Instant{Own: own}
	}
	floor, err := g.machine.Outside.Floor()
	if err != nil {
		return lease.Instant{Own: own, Outside: lease.Unreadable}
	}
	return lease.Instant{Own: own, Outside: floor.Time, Series: floor.Series}
}

// read returns the end of an interval. It may wait for a clock server.
func (g *pauseGuard) read(ctx context.Context) lease.Instant {
	own := g.clock.Now()
	if g.timing != lease.OutsideClock {
		return lease.Instant{Own: own}
	}
	number := g.watch.begun.Add(1)
	reading, err := g.machine.Outside.Read(ctx, outsidePatience+g.disk.CPUDelay())
	if ctx.Err() == nil {
		g.watch.fails.Store(err != nil)
	}
	if err != nil {
		return lease.Instant{Own: own, Outside: lease.Unreadable}
	}
	now := lease.Instant{Own: own, Outside: reading.Time, Series: reading.Series}
	g.watch.observe(number, now, g.clock.Now())
	return now
}

// lasts reports whether a lease has not ended, given the result of [lease.Held.Since].
func (g *pauseGuard) lasts(since *lease.Instant) bool {
	return since == nil || lease.Lasts(since, g.read(context.Background()))
}

// confirm reports whether what a read has relied on also holds by the outside clock, if there is one. It returns the
// age by that clock, which may be at most maxAge.
func (g *pauseGuard) confirm(ctx context.Context, on reliance, maxAge time.Duration) (age time.Duration, holds bool) {
	if g.timing != lease.OutsideClock || on == (reliance{}) {
		return 0, true
	}
	now := g.read(ctx)
	if on.age != nil {
		age = lease.Elapsed(*on.age, now)
		if age > maxAge {
			return 0, false
		}
	}
	return age, lease.Lasts(on.lease, now)
}

// covers reports whether the node may rely on its clocks for a replica.
func (g *pauseGuard) covers(r *Replica) bool {
	return g.timing != lease.SameKernel || g.neighbours.haveMajority(r)
}

// ClockFault is a reason why a node cannot rely on its clocks, so that its reads ask their leaders.
type ClockFault uint8

const (
	// NoClockFault means that the node can rely on its clocks.
	NoClockFault ClockFault = iota
	// PausesUnseen means that the node could not notice a pause, and that some of its shards could continue during one.
	PausesUnseen
	// OutsideClockFails means that the outside clock returns errors.
	OutsideClockFails
)

// ClockFault returns why the node cannot rely on its clocks now.
func (t *Table) ClockFault() ClockFault {
	g := &t.Host.pauses
	if g.now().Outside == lease.Unreadable {
		return OutsideClockFails
	}
	for _, s := range t.Shards() {
		// The control group's voters may be elsewhere without any effect on reads of patients.
		if r := s.Running(); r != nil && s.ID != 0 && !g.covers(r) && g.neighbours.lacksVoterOf(r) {
			return PausesUnseen
		}
	}
	return NoClockFault
}
