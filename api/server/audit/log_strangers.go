package audit

import (
	"fmt"
	"time"
)

// strangers bounds what callers that were not identified can have written down: anybody can be refused, as often as they like, and
// each line is kept for years. The first refusals are lines of their own; of further ones the log says how many there were,
// once in a while. An identified caller has a line for each access, and can be called to account for them.
type strangers struct {
	// room is how many lines there is room for at the time of at. unlisted refusals had none, since the time of since.
	room      float64
	at, since time.Time
	unlisted  uint64
}

const (
	// strangersDaily is how many of their refusals are lines of their own: at once, and anew in a day. With texts of
	// maxText a line takes a kilobyte.
	strangersDaily = 10_000
	// strangersCounted is how often the log says how many more there were.
	strangersCounted = time.Minute
)

// take reports whether there is room for one more line, and counts the refusal when there is none.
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

// countStrangers appends how many refusals were not listed, where that is due or at once.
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
