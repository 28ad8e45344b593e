package centres

import (
	"slices"
	"time"

	"vertebra/lab/simnet"
)

const (
	// A sick link is detoured only once it has been late for a while.
	sickRead = 750 * time.Millisecond
	// Forgotten connections cost their replacement and an election.
	forgottenRead = 1600 * time.Millisecond
)

// heavyLoss resembles TCP over a link that loses 30% of its packets. Four losses in succession would take
// longer than a request may, so there are at most two. The simulator checks safety without that limit.
var heavyLoss = simnet.Conditions{Loss: 0.3, Timeout: 240 * time.Millisecond, MaxLosses: 2}

// between selects both directions of the links from one data centre to some others.
func between(centre int, others ...int) func(from, to *node) bool {
	return func(from, to *node) bool {
		out := from.centre == centre && slices.Contains(others, to.centre)
		back := to.centre == centre && slices.Contains(others, from.centre)
		return out || back
	}
}

// slowAndThenCut delays the selected links, and cuts them after some time.
func (d *detourCluster) slowAndThenCut(delay, after time.Duration, selected func(from, to *node) bool) (repair func()) {
	quicken := d.degradeLinks(simnet.Conditions{Delay: delay}, selected)
	reconnect := make(chan func(), 1)
	time.AfterFunc(after, func() { reconnect <- d.degradeLinks(cut, selected) })
	return func() {
		quicken()
		(<-reconnect)()
	}
}

// forget makes the selected links drop their connections, once requests are in flight.
func (d *detourCluster) forget(selected func(from, to *node) bool) {
	time.AfterFunc(time.Second, func() {
		for _, from := range d.nodes {
			for _, to := range d.nodes {
				if from != to && selected(from, to) {
					d.host(from).To(d.host(to)).DropConnections()
				}
			}
		}
	})
}

// dirtyFaults returns the faults in which a link is neither working nor simply cut.
func dirtyFaults() []smallFault {
	const ms = time.Millisecond
	slowLink := func(slowFor time.Duration) func(*detourCluster) ([]*node, bool, func()) {
		return func(d *detourCluster) ([]*node, bool, func()) {
			return slices.Concat(d.nodesIn(0), d.nodesIn(2)), true, d.slowAndThenCut(500*ms, slowFor, between(0, 2))
		}
	}
	return []smallFault{
		{"link dc1-dc3 slow and then cut", sickRead, usualWrite, slowLink(2 * time.Second)},
		{"link dc1-dc3 slow for long and then cut", sickRead, usualWrite, slowLink(10 * time.Second)},
		{"link dc1-dc3 with heavy loss", sickRead, delayedWrite, func(d *detourCluster) ([]*node, bool, func()) {
			return nil, true, d.degradeLinks(heavyLoss, between(0, 2))
		}},
		{"dc1 slow and then lost", forgottenRead, delayedWrite, func(d *detourCluster) ([]*node, bool, func()) {
			return d.nodesIn(0), false, d.slowAndThenCut(250*ms, 2*time.Second, between(0, 1, 2))
		}},
		{"dc1 with heavy loss", forgottenRead, delayedWrite, func(d *detourCluster) ([]*node, bool, func()) {
			return d.nodesIn(0), false, d.degradeLinks(heavyLoss, between(0, 1, 2))
		}},
		{"all connections forgotten", forgottenRead, usualWrite, func(d *detourCluster) ([]*node, bool, func()) {
			d.forget(func(*node, *node) bool { return true })
			return nil, true, func() {}
		}},
		{"connections of dc3 forgotten", forgottenRead, usualWrite, func(d *detourCluster) ([]*node, bool, func()) {
			d.forget(between(2, 0, 1))
			return nil, true, func() {}
		}},
	}
}
