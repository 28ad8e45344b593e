package mailboxes

import (
	"slices"
	"sync"

	"vertebra/storage/record"
)

const (
	// exactCountLimit is the number of messages that are counted for every page. Up to it, the count is exact.
	exactCountLimit = 100
	// segmentLength must not exceed exactCountLimit, so that the first segment is always counted in full.
	segmentLength = 50
	// maxCachedCounts limits the cached mailboxes, which take about 4 KiB each.
	maxCachedCounts = 10_000
)

// CountCache caches the sizes of inboxes in memory, so that a listing need not count all messages. The zero value is ready
// to use, and is safe for concurrent use.
type CountCache struct {
	mu sync.Mutex
	of map[string]inboxCount
}

// inboxCount holds the counts of consecutive segments of an inbox. New messages are only appended, so a segment can only
// shrink. Most messages leave from the first segment, which is recounted every time, with one other in rotation. A
// cached value is never modified.
type inboxCount struct {
	stretches []segment
	again     int // the segment that was recounted last
}

// segment is a segment of an inbox, which ends at the position last.
type segment struct {
	last  string
	waits int
}

// Count estimates the size of an inbox, up to MaxEstimate. Once cached, its cost is independent of that size.
func (t *CountCache) Count(v record.Reader, mailbox string) (int, error) {
	t.mu.Lock()
	known := t.of[mailbox]
	t.mu.Unlock()
	n, known, err := known.count(v, mailbox)
	if err != nil {
		return 0, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(known.stretches) == 0 {
		delete(t.of, mailbox)
		return n, nil
	}
	if t.of == nil {
		t.of = map[string]inboxCount{}
	}
	if _, has := t.of[mailbox]; !has && len(t.of) == maxCachedCounts {
		for other := range t.of { // evict an arbitrary entry
			delete(t.of, other)
			break
		}
	}
	t.of[mailbox] = known
	return n, nil
}

func (t inboxCount) count(v record.Reader, mailbox string) (int, inboxCount, error) {
	all, n := slices.Clone(t.stretches), 0
	for place, err := range v.Scan(Subject(mailbox), record.Inboxes) {
		if err != nil {
			return 0, t, err
		}
		at := place.Key.Rest
		if n == 0 {
			all = slices.DeleteFunc(all, func(s segment) bool { return s.last < at })
			if len(all) > 0 {
				all[0].waits = 0
			}
		}
		if len(all) > 0 && at <= all[0].last {
			all[0].waits++
		}
		if n++; n > exactCountLimit {
			break
		}
	}
	if n <= exactCountLimit {
		return n, inboxCount{}, nil
	}
	t.stretches = all
	if err := t.recount(v, mailbox); err != nil {
		return 0, t, err
	}
	sum, err := t.extend(v, mailbox)
	return max(n, sum), t, err
}

// recount counts the next segment in rotation, and merges it with its predecessor if they fit in one.
func (t *inboxCount) recount(v record.Reader, mailbox string) error {
	if len(t.stretches) < 2 {
		return nil
	}
	t.again = 1 + t.again%(len(t.stretches)-1)
	s := &t.stretches[t.again]
	s.waits = 0
	for place, err := range v.ScanFrom(Subject(mailbox), record.Inboxes, t.stretches[t.again-1].last+"\x00") {
		if err != nil {
			return err
		}
		if place.Key.Rest > s.last {
			break
		}
		s.waits++
	}
	if before := t.stretches[t.again-1].waits; before+s.waits <= segmentLength {
		s.waits += before
		t.again--
		t.stretches = slices.Delete(t.stretches, t.again, t.again+1)
	}
	return nil
}

// extend counts the messages after the last segment, and returns the total.
func (t *inboxCount) extend(v record.Reader, mailbox string) (sum int, err error) {
	from := ""
	for _, s := range t.stretches {
		sum, from = sum+s.waits, s.last+"\x00"
	}
	if sum >= MaxEstimate {
		return sum, nil
	}
	for place, err := range v.ScanFrom(Subject(mailbox), record.Inboxes, from) {
		if err != nil {
			return 0, err
		}
		if end := len(t.stretches) - 1; end < 0 || t.stretches[end].waits >= segmentLength {
			t.stretches = append(t.stretches, segment{})
		}
		s := &t.stretches[len(t.stretches)-1]
		s.last, s.waits = place.Key.Rest, s.waits+1
		if sum++; sum == MaxEstimate {
			break
		}
	}
	return sum, nil
}
