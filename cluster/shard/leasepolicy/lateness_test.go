package leasepolicy

import (
	"testing"
	"time"
	"unicode"
)

// Each letter is an entry that the server has immediately (h), after a round trip (f) or late (l). A capital means that
// the server is then slow.
func TestLateness(t *testing.T) {
	const roundTrip = 70 * time.Millisecond
	for name, entries := range map[string]string{
		"far":             "ffffffff",
		"late at times":   "llflfflhlf",
		"slow":            "lllLLL",
		"mostly slow":     "llfllflL",
		"recovers":        "lllLLLFHFff",
		"does not, quite": "lllLFFLFFLL",
	} {
		l, now := lateness{allowed: roundTrip + lateSlack}, time.Now()
		for i, entry := range entries {
			index := uint64(i + 1)
			switch unicode.ToLower(entry) {
			case 'h':
				l.begin(index, index, now)
			case 'l':
				l.begin(index-1, index, now)
				l.end(index-1, now) // a heartbeat response
				now = now.Add(roundTrip + lateSlack + 1)
				l.end(index, now)
			default:
				l.begin(index-1, index, now)
				now = now.Add(roundTrip)
				l.end(index, now)
			}
			l.begin(index, index, now) // an entry is sampled only once
			if l.isSlow(now) != unicode.IsUpper(entry) {
				t.Errorf("%s: after entry %d slow is %v", name, index, l.isSlow(now))
			}
		}
		if l.isSlow(now.Add(firstSuspension)) {
			t.Errorf("%s: it is slow for good", name)
		}
	}
}
