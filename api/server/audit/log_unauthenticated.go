package audit

import (
	"fmt"
	"time"
)

// rejectionLimiter limits the audit entries for rejected, unauthenticated requests, which cost an attacker nothing but are
// retained for years. Beyond a token bucket, only a periodic count is logged. Authenticated callers are accountable,
// and are never limited.
type rejectionLimiter struct {
	// room is the number of tokens at the time at. unlisted counts the entries dropped after the time since.
	room      float64
	at, since time.Time
	unlisted  uint64
}

const (
	// dailyRejections is both the bucket's capacity and its daily refill. An entry takes up to about 1 KB.
	dailyRejections = 10_000
	// rejectionSummaryInterval is the interval between the entries that report the count.
	rejectionSummaryInterval = time.Minute
)

// refill adds the tokens that have accrued.
func (s *rejectionLimiter) refill(now time.Time) {
	if s.at.IsZero() {
		s.room = dailyRejections
	} else if passed := now.Sub(s.at); passed > 0 {
		s.room = min(dailyRejections, s.room+dailyRejections*passed.Hours()/24)
	}
	s.at = now
}

// take reports whether another entry may be logged. If not, it counts the entry as dropped.
func (s *rejectionLimiter) take(now time.Time) bool {
	s.refill(now)
	if s.room >= 1 {
		s.room--
		return true
	}
	if s.unlisted++; s.unlisted == 1 {
		s.since = now
	}
	return false
}

// CountRejection counts an unauthenticated rejection and returns true, if that is all that Append would do. Otherwise
// the caller must append the entry. It saves an overloaded node from building entries that are dropped.
func (l *Log) CountRejection() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, now := &l.rejections, l.options.Now()
	s.refill(now)
	if l.closed || s.room >= 1 || s.unlisted == 0 || now.Sub(s.since) >= rejectionSummaryInterval {
		return false
	}
	s.unlisted++
	return true
}

// summariseRejections appends an entry with the number of dropped entries, if one is due or atOnce is set.
func (l *Log) summariseRejections(now time.Time, atOnce bool) {
	s := &l.rejections
	if s.unlisted == 0 || !atOnce && now.Sub(s.since) < rejectionSummaryInterval {
		return
	}
	d := l.draft(Entry{
		Time: now.UnixMicro(), Service: "edge", Operation: "refused", Status: 401,
		Code: fmt.Sprintf("and %d more refusals of callers who were not identified", s.unlisted),
	})
	l.encode(d, 0)
	l.recycle(d)
	s.unlisted = 0
}
