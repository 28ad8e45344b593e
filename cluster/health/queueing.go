package health

import (
	"slices"
	"time"
)

const (
	// baselineMinutes is how long a [Baseline] remembers its shortest sample. A route or a disk that has become slower
	// for good then has a new baseline.
	baselineMinutes = 10
	// A link has a queue if its round trip exceeds the baseline by linkMargin and a tenth.
	linkMargin = 5 * time.Millisecond
	// A disk has a queue if its appends take twice the baseline and diskMargin.
	diskMargin = 2 * time.Millisecond
	// minAppends is the least number of appends that say anything about a disk.
	minAppends = 4
)

// Baseline holds the shortest recent latency of a link or a disk. Anything beyond that is spent in a queue, which shows
// that the link or disk has nothing to spare long before it counts as slow. The zero value is ready to use. It is not safe
// for concurrent use.
type Baseline struct {
	// minutes holds the shortest sample of each recent minute, oldest first.
	minutes []minuteMinimum
}

type minuteMinimum struct {
	began    time.Time
	shortest time.Duration
}

// add records a sample and returns the baseline.
func (b *Baseline) add(now time.Time, sample time.Duration) time.Duration {
	isOld := func(m minuteMinimum) bool { return now.Sub(m.began) >= baselineMinutes*time.Minute }
	b.minutes = slices.DeleteFunc(b.minutes, isOld)
	if len(b.minutes) == 0 || now.Sub(b.minutes[len(b.minutes)-1].began) >= time.Minute {
		b.minutes = append(b.minutes, minuteMinimum{began: now, shortest: sample})
	}
	last := &b.minutes[len(b.minutes)-1]
	last.shortest = min(last.shortest, sample)
	for _, m := range b.minutes {
		sample = min(sample, m.shortest)
	}
	return sample
}

// LinkIsQueued records a link's round trip, and reports whether packets wait in a queue.
func (b *Baseline) LinkIsQueued(now time.Time, roundTrip time.Duration) bool {
	usual := b.add(now, roundTrip)
	return roundTrip > usual+usual/10+linkMargin
}

// DiskIsQueued records the latency of the appends since a time, and reports whether they wait in a queue.
func (b *Baseline) DiskIsQueued(now, since time.Time, appends *Latencies) bool {
	took, count := appends.high(since)
	if count < minAppends {
		return false
	}
	took = max(took, 0) // the wait for a core that has been subtracted is an estimate
	return took > 2*b.add(now, took)+diskMargin
}
