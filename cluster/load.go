package cluster

import (
	"math"
	"time"

	"vertebra/cluster/membership"
)

const (
	// loadEvery is the interval between load measurements.
	loadEvery = time.Second
	// loadRefreshInterval is how often an unchanged load is gossiped again, for nodes that have joined since.
	loadRefreshInterval = 30 * time.Second
)

// counters is a sample of the node's cumulative counters.
type counters struct {
	at            time.Time
	writes, reads uint64
	processor     time.Duration
}

// load returns the request rates and CPU utilisation between two samples.
func (c counters) load(before counters, cores int) membership.Load {
	seconds := c.at.Sub(before.at).Seconds()
	if before.at.IsZero() || seconds <= 0 {
		return membership.Load{}
	}
	rate := func(now, was uint64) uint64 {
		if now < was { // a replica was removed, along with its count
			return 0
		}
		return uint64(math.Round(float64(now-was) / seconds))
	}
	share := (c.processor - before.processor).Seconds() / seconds / float64(max(cores, 1))
	return membership.Load{
		WritesPerSecond: rate(c.writes, before.writes), ReadsPerSecond: rate(c.reads, before.reads),
		CPUPermille: uint64(math.Round(1000 * min(max(share, 0), 1))),
	}
}

// differs reports whether the load has changed enough to gossip. Any change of a health flag counts. A number must
// change by a fifth and by a minimum amount.
func differs(now, published membership.Load) bool {
	if now.ReadOnly != published.ReadOnly || now.Slow != published.Slow || now.Serving != published.Serving || now.LinkCut != published.LinkCut ||
		now.ClockAhead != published.ClockAhead || now.ClockBehind != published.ClockBehind || now.Stopping != published.Stopping ||
		now.Saturated != published.Saturated || now.DiskQueued != published.DiskQueued {
		return true
	}
	far := func(a, b, little uint64) bool {
		most, least := max(a, b), min(a, b)
		return most-least > max(little, most/5)
	}
	const room = 256 << 20
	return far(now.WritesPerSecond, published.WritesPerSecond, 10) || far(now.ReadsPerSecond, published.ReadsPerSecond, 10) ||
		far(now.CPUPermille, published.CPUPermille, 50) ||
		far(now.DiskFreeBytes, published.DiskFreeBytes, room) || far(now.DiskUsedBytes, published.DiskUsedBytes, room)
}

// loadPublisher decides when to gossip the node's load.
type loadPublisher struct {
	published membership.Load
	at        time.Time
}

// due reports whether load should be gossiped now and, if so, records it as sent.
func (t *loadPublisher) due(now time.Time, load membership.Load) bool {
	if !t.at.IsZero() && now.Sub(t.at) < loadRefreshInterval && !differs(load, t.published) {
		return false
	}
	t.published, t.at = load, now
	return true
}
