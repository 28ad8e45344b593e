package shard

import (
	"time"

	"vertebra/cluster/shard/lease"
)

// Machine describes how a node can notice that its machine was paused. The zero value is a machine without a hypervisor.
type Machine struct {
	// Virtual means that the machine may have a hypervisor.
	Virtual bool
	// If set, HostClock reads the clock of the hypervisor's host. It must not block.
	HostClock func() (time.Time, error)
	// CountsPauses is the operator's statement that the machine's clocks keep running while it is paused.
	CountsPauses bool
	// If set, Kernel recognises the nodes that share the machine.
	Kernel Kernel
}

// Timing returns how a node on the machine measures its leases and the age of its replicas.
func (m Machine) Timing() lease.Timing {
	return lease.ChooseTiming(m.Virtual, m.HostClock != nil, m.CountsPauses)
}

// pauseGuard applies a node's [lease.Timing], so that no pause makes a read stale, or older than it allowed.
//
// A read first checks each of its replicas by the node's own clocks, which needs no system call, and collects what it
// has relied on in a [reliance]. It then calls confirm, which reads the host's clock once for all of them.
type pauseGuard struct {
	clock      Clock
	machine    Machine
	timing     lease.Timing
	neighbours neighbours
}

// reliance has the earliest readings from which a read has measured. Each is nil if there is none.
type reliance struct {
	// lease is the start of a lease, and age is when a replica was last known to be current.
	lease, age *lease.Instant
}

// now reads all the clocks by which the node measures.
func (g *pauseGuard) now() lease.Instant {
	now := lease.Instant{Own: g.clock.Now()}
	if g.timing != lease.HostClock {
		return now
	}
	now.Host = lease.Unreadable
	if host, err := g.machine.HostClock(); err == nil && host.Unix() > 0 {
		now.Host = time.Duration(host.UnixNano())
	}
	return now
}

// confirm reports whether what a read has relied on also holds by the host's clock, if there is one. It returns the age
// by that clock, which may be at most maxAge.
func (g *pauseGuard) confirm(on reliance, maxAge time.Duration) (age time.Duration, holds bool) {
	if g.timing != lease.HostClock || on == (reliance{}) {
		return 0, true
	}
	now := g.now()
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
	// HostClockFails means that the host's clock returns errors.
	HostClockFails
)

// ClockFault returns why the node cannot rely on its clocks now.
func (t *Table) ClockFault() ClockFault {
	g := &t.Host.pauses
	if g.now().Host == lease.Unreadable {
		return HostClockFails
	}
	for _, s := range t.Shards() {
		// The control group's voters may be elsewhere without any effect on reads of patients.
		if r := s.Running(); r != nil && s.ID != 0 && !g.covers(r) && g.neighbours.lacksVoterOf(r) {
			return PausesUnseen
		}
	}
	return NoClockFault
}
