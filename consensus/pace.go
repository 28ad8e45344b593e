package consensus

import "time"

const (
	// paceTick is the interval between paced entries.
	paceTick = 5 * time.Millisecond
	// paceBatchSize is the batch size at which an entry is sent without further delay.
	paceBatchSize = 16

	// The concurrency score rises by overlapGain when a proposal overlaps another, and falls by 1 otherwise. It stays
	// high while more than one in five overlap, and a single overlap does not start pacing.
	overlapGain      = 4
	overlapThreshold = 12
	overlapMax       = 16
	// pacePause is the idle time after which pacing stops, because there are too few writers to batch.
	pacePause = 10 * paceTick

	// Pacing is off during the first paceProbe of each pacePeriod.
	pacePeriod, paceProbe = 8 * time.Second, time.Second
	// Pacing stops when arrivals fall more than paceSlack behind pacePercent of the probe's rate.
	pacePercent, paceSlack = 95, 80 * time.Millisecond
)

// pace decides how long to delay a proposal so that others can share its entry. Each entry costs every replica a sync
// and two messages, so while several clients are writing, entries are sent only on wall clock ticks. All groups use the
// same ticks, which also lets them share syncs and network writes.
//
// Pacing would lower the throughput of closed-loop clients, which send a write only when the previous one completes. A
// group cannot recognise them, because their previous write may have gone to another shard. Each period therefore
// starts with a probe, in all groups at once, that measures the rate without pacing. If the rate then falls, pacing is
// off for the rest of the period.
//
// Clock skew between nodes affects only performance. The queue's lock guards all fields.
type pace struct {
	last         time.Time // of the latest arrival
	overlapScore int       // concurrency score

	// State of the current period.
	probed, since int // arrivals in the probe and after it
	gaveUp        bool
}

// arrive records an arrival, and whether it overlapped another, and returns the earliest time to send its entry.
func (p *pace) arrive(now time.Time, met bool) time.Time {
	period := now.Truncate(pacePeriod)
	if !period.Equal(p.last.Truncate(pacePeriod)) {
		p.probed, p.since, p.gaveUp = 0, 0, false
	}
	p.gaveUp = p.gaveUp || now.Sub(p.last) > pacePause
	p.last = now
	if met {
		p.overlapScore = min(p.overlapScore+overlapGain, overlapMax)
	} else {
		p.overlapScore = max(p.overlapScore-1, 0)
	}
	holding := now.Sub(period) - paceProbe
	if holding < 0 {
		p.probed++
		return now
	}
	p.since++
	p.gaveUp = p.gaveUp || float64(p.since) < float64(p.probed)*(holding*pacePercent/100-paceSlack).Seconds()/paceProbe.Seconds()
	if p.gaveUp || p.overlapScore < overlapThreshold {
		return now
	}
	return now.Add(paceTick - now.Sub(now.Truncate(paceTick)))
}
