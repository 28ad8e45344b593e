package audit

import (
	"fmt"
	"time"
)

// strangers limits the audit entries for rejected, unauthenticated requests, which cost an attacker nothing but are
// retained for years. Beyond a token bucket, only a periodic count is logged. Authenticated callers are accountable,
// and are never limited.
type strangers struct {
	// room is the number of tokens at the time at. unlisted counts the entries dropped after the time since.
	room      float64
	at, since time.Time
	unlisted  uint64
}

const (
	// strangersDaily is both the bucket's capacity and its daily refill. An entry takes up to about 1 KB.
	strangersDaily = 10_000
	// strangersCounted is the interval between the entries that report the count.
	strangersCounted = time.Minute
)

// take reports whether another entry may be logged. If not, it counts the entry as dropped.
func (s *strangers) take(now time.Time) bool {
	if s.at.IsZero() {
		s.room = strangersDaily
	} else if passed := now.Sub(s.at); passed > 0 {
		s.room = min(strangersDaily, s.room+strangersDaily*passed.Hours()/24)
	}
	s.at = now
	if s.room >= 1 {
		s.room--
		return true
	}
	if s.unlisted++; s.unlisted == 1 {
		s.since = now
	}
	return false
}

// countStrangers appends an entry with the number of dropped entries, if one is due or atOnce is set.
func (l *Log) countStrangers(now time.Time, atOnce bool) {
	s := &l.strangers
	if s.unlisted == 0 || !atOnce && now.Sub(s.since) < strangersCounted {
		return
	}
	d := l.draft(Entry{
		Time: now.UnixMicro(), Service: "edge", Operation: "refused", Status: 401,
		Code: fmt.Sprintf("and %d more refusals of callers who were not identified", s.unlisted),
	})
	l.encode(d, 0)
	l.keep(d)
	s.unlisted = 0
}
