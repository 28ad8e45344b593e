package mailboxes

import (
	"slices"
	"sync"

	"vertebra/storage/record"
)

const (
	// countedAnew is how many messages are counted for each page: up to there the answer is exact.
	countedAnew = 100
	// stretchLength is at most countedAnew, so that this count includes all of the first stretch.
	stretchLength = 50
	// mostTallies bounds the memory: some 4 KiB each.
	mostTallies = 10_000
)

// Tallies remember how many messages wait in the mailboxes that a node is asked about, so that a
// page need not count them all again. Nothing of it is on disk: after a start each mailbox is
// counted once, up to MostCountedBeside. The zero value is ready.
type Tallies struct {
	mu sync.Mutex
	of map[string]tally
}

// tally is what was counted of a mailbox, in stretches from the oldest message on. A place in an
// inbox is never taken again, and what arrives stands behind all others. So a stretch only loses
// messages: mostly from the front, which each count sees. For the others, one stretch is counted
// again each time. A tally is replaced, never changed.
type tally struct {
	stretches []stretch
	again     int // the stretch that was counted again last
}

// stretch is the part of an inbox behind the stretch before it, up to the place last.
type stretch struct {
	last  string
	waits int
}

// Count returns about how many messages wait in a mailbox, up to MostCountedBeside; up to
// countedAnew it is exact. Its cost does not depend on how many there are.
func (t *Tallies) Count(v record.Reader, mailbox string) (int, error) {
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
		t.of = map[string]tally{}
	}
	if _, has := t.of[mailbox]; !has && len(t.of) == mostTallies {
		for other := range t.of { // any
			delete(t.of, other)
			break
		}
	}
	t.of[mailbox] = known
	return n, nil
}

func (t tally) count(v record.Reader, mailbox string) (int, tally, error) {
	all, n := slices.Clone(t.stretches), 0
	for place, err := range v.Scan(Subject(mailbox), record.Inboxes) {
		if err != nil {
			return 0, t, err
		}
		at := place.Key.Rest
		if n == 0 {
			all = slices.DeleteFunc(all, func(s stretch) bool { return s.last < at })
			if len(all) > 0 {
				all[0].waits = 0
			}
		}
		if len(all) > 0 && at <= all[0].last {
			all[0].waits++
		}
		if n++; n > countedAnew {
			break
		}
	}
	if n <= countedAnew {
		return n, tally{}, nil
	}
	t.stretches = all
	if err := t.recount(v, mailbox); err != nil {
		return 0, t, err
	}
	sum, err := t.extend(v, mailbox)
	return max(n, sum), t, err
}

// recount counts the next stretch again, but for the first. What is left of it may make one with the
// stretch before it.
func (t *tally) recount(v record.Reader, mailbox string) error {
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
	if before := t.stretches[t.again-1].waits; before+s.waits <= stretchLength {
		s.waits += before
		t.again--
		t.stretches = slices.Delete(t.stretches, t.again, t.again+1)
	}
	return nil
}

// extend counts what stands behind the last stretch, and returns the sum of all.
func (t *tally) extend(v record.Reader, mailbox string) (sum int, err error) {
	from := ""
	for _, s := range t.stretches {
		sum, from = sum+s.waits, s.last+"\x00"
	}
	if sum >= MostCountedBeside {
		return sum, nil
	}
	for place, err := range v.ScanFrom(Subject(mailbox), record.Inboxes, from) {
		if err != nil {
			return 0, err
		}
		if end := len(t.stretches) - 1; end < 0 || t.stretches[end].waits >= stretchLength {
			t.stretches = append(t.stretches, stretch{})
		}
		s := &t.stretches[len(t.stretches)-1]
		s.last, s.waits = place.Key.Rest, s.waits+1
		if sum++; sum == MostCountedBeside {
			break
		}
	}
	return sum, nil
}
