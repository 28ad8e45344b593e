package cluster

import (
	"math"
	"time"

	"vertebra/cluster/membership"
)

const (
	// loadEvery is how often a node works out its load.
	loadEvery = time.Second
	// loadTold is after how long it tells it again though it has not changed: who joined
	// meanwhile may have missed it.
	loadTold = 30 * time.Second
)

// counters are what a node has counted since its start.
type counters struct {
	at            time.Time
	writes, reads uint64
	processor     time.Duration
}

// load is how busy a node was between two looks, on so many cores.
func (c counters) load(before counters, cores int) membership.Load {
	seconds := c.at.Sub(before.at).Seconds()
	if before.at.IsZero() || seconds <= 0 {
		return membership.Load{}
	}
	rate := func(now, was uint64) uint64 {
		if now < was { // a replica went, and what it counted with it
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

// differs reports whether others should hear of a load: of what a node may do at once,
// of the rest when it is a fifth more or less and that is not next to nothing.
func differs(now, told membership.Load) bool {
	if now.ReadOnly != told.ReadOnly || now.Slow != told.Slow || now.Serving != told.Serving ||
		now.ClockAhead != told.ClockAhead || now.ClockBehind != told.ClockBehind {
		return true
	}
	far := func(a, b, little uint64) bool {
		most, least := max(a, b), min(a, b)
		return most-least > max(little, most/5)
	}
	const room = 256 << 20
	return far(now.WritesPerSecond, told.WritesPerSecond, 10) || far(now.ReadsPerSecond, told.ReadsPerSecond, 10) ||
		far(now.CPUPermille, told.CPUPermille, 50) ||
		far(now.DiskFreeBytes, told.DiskFreeBytes, room) || far(now.DiskUsedBytes, told.DiskUsedBytes, room)
}

// loadTeller tells a load when it differs from what was told.
type loadTeller struct {
	told membership.Load
	at   time.Time
}

// due reports whether a load is to be told now, and notes that it was.
func (t *loadTeller) due(now time.Time, load membership.Load) bool {
	if !t.at.IsZero() && now.Sub(t.at) < loadTold && !differs(load, t.told) {
		return false
	}
	t.told, t.at = load, now
	return true
}
