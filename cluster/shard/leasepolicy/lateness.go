package leasepolicy

import "time"

// lateness detects a server that acknowledges entries later than its round-trip time explains, as with a slow disk or a
// busy CPU. It times one entry at a time, from the leader's apply to the acknowledgement. A slow server gets no lease
// but is still timed, so its recovery is detected without delaying writes.
type lateness struct {
	allowed time.Duration
	// index is the entry being timed, or 0, and since is the start time. last is the newest entry sampled.
	index, last uint64
	since       time.Time
	// count rises with each late entry and falls with each timely one. The server becomes slow at maxLateCount and recovers
	// at 0.
	count  int
	slow   bool
	lateAt time.Time
}

const (
	// lateSlack is how much longer than a round trip an entry may take.
	lateSlack    = 20 * time.Millisecond
	maxLateCount = 4
)

// begin starts timing the entry at applied if the server lacks it, and reports whether it did.
func (l *lateness) begin(has, applied uint64, now time.Time) bool {
	if l.index != 0 || applied <= l.last {
		return false
	}
	l.last = applied
	if has >= applied {
		l.judge(false, now)
		return false
	}
	l.index, l.since = applied, now
	return true
}

// end records an acknowledgement and reports whether the server has just become slow.
func (l *lateness) end(has uint64, now time.Time) bool {
	if l.index == 0 || has < l.index {
		return false
	}
	was := l.slow
	l.index = 0
	l.judge(now.Sub(l.since) > l.allowed, now)
	return l.slow && !was
}

func (l *lateness) judge(late bool, now time.Time) {
	if late {
		l.count, l.lateAt = min(l.count+1, maxLateCount), now
	} else {
		l.count = max(l.count-1, 0)
	}
	l.slow = l.count == maxLateCount || l.slow && l.count > 0
}

// isSlow reports whether the server is too slow for a lease. Without new writes to measure, the status expires after
// firstSuspension.
func (l *lateness) isSlow(now time.Time) bool { return l.slow && now.Sub(l.lateAt) < firstSuspension }
