package quality

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

const (
	// A queue's first turn follows after openDelay, and an empty queue is removed after closeDelay. Both let a load add
	// more entries, because each turn costs a mutation.
	openDelay, closeDelay = 15 * time.Second, 5 * time.Second
	// A turn ends after maxBatch patients or turnTime. The scheduler decides how fast it proceeds.
	maxBatch, turnTime = 512, 2 * time.Second
)

// queueSubjects has a subject in each slot.
var queueSubjects = sync.OnceValue(func() *[record.Slots]record.Subject {
	var all [record.Slots]record.Subject
	for i, left := 0, record.Slots; left > 0; i++ {
		if subject := record.Subject(fmt.Sprint("quality/", i)); all[subject.Slot()] == "" {
			all[subject.Slot()], left = subject, left-1
		}
	}
	return &all
})

func queueSubject(slot record.Slot) record.Subject { return queueSubjects()[slot] }

// A queue consists of a head record, which has the timer, and its entries. While the head is open, entries can be added
// without writing it.
const (
	entryRest    = "e"
	queueOpen    = "open"
	queueClosing = "closing"
)

// head returns the write of a queue's head.
func head(key record.Key, version uint64, body string, due time.Time) record.Write {
	return record.Write{Key: key, Version: version, Body: []byte(body), Postings: []record.Posting{record.Due(due)}}
}

// enqueue adds a patient to their slot's queue. Only the first load writes the head, so later ones do not conflict.
func enqueue(tx *txn.Tx, person record.Subject, now time.Time) error {
	key := record.Key{Subject: queueSubject(person.Slot()), Table: record.QualityQueues}
	old, _, err := tx.Get(key)
	if string(old.Body) != queueOpen {
		tx.Put(head(key, old.Version+1, queueOpen, now.Add(openDelay)))
	}
	key.Rest = entryRest
	tx.Append(key, []byte(person))
	return err
}

// processQueue is the task of a queue's head. A scan cannot detect a concurrent append, so an empty queue is removed in two
// steps. Marking the head as closing makes every load that saw it open conflict, so the next scan sees all entries.
func (s *server) processQueue(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	t, err := planTurn(r, key)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) service.Timer {
		began := time.Now()
		done, err := t.run(ctx, func(n fhir.Number) error { return s.check(ctx, n, began) })
		if err != nil && len(done) == 0 { // otherwise the next turn begins with the check that failed
			return resultTimer(err)
		}
		return advanceQueue(done)
	}, nil
}

// turn is the work of one run of a queue's task.
type turn struct {
	// numbers are the patients that the turn may check, and deletions remove their entries.
	numbers   []fhir.Number
	deletions []record.Write
}

// planTurn reads the oldest entries of a queue.
func planTurn(r record.Reader, key record.Key) (t turn, err error) {
	for entry, err := range r.ScanFrom(key.Subject, key.Table, entryRest) {
		if err != nil {
			return turn{}, err
		}
		key.Rest = strings.Clone(entry.Key.Rest)
		t.numbers, t.deletions = append(t.numbers, fhir.Number(entry.Body)), append(t.deletions, record.Write{Key: key})
		if len(t.numbers) == maxBatch {
			break
		}
	}
	return t, nil
}

// run checks patients until turnTime has passed or a check fails. It returns the deletions for those that it has checked.
func (t turn) run(ctx context.Context, check func(fhir.Number) error) ([]record.Write, error) {
	began := time.Now()
	for i, n := range t.numbers {
		if err := check(n); err != nil {
			return t.deletions[:i], err
		}
		if err := background.Yield(ctx); err != nil || time.Since(began) >= turnTime {
			return t.deletions[:i+1], err
		}
	}
	return t.deletions, nil
}

// advanceQueue returns the timer that deletes the processed entries, and reschedules or removes the queue. A queue with
// more entries is due again at once, which puts it behind the others that are due.
func advanceQueue(done []record.Write) service.Timer {
	return func(tx *txn.Tx, key record.Key, now time.Time) error {
		r := tx.Untracked() // a timer already depends on its own record
		old, _, err := r.Get(key)
		if err != nil {
			return err
		}
		from := entryRest
		if len(done) > 0 {
			from = done[len(done)-1].Key.Rest + "\x00"
		}
		next := head(key, old.Version+1, queueClosing, now.Add(closeDelay))
		if len(done) == 0 && string(old.Body) == queueClosing {
			next = record.Write{Key: key}
		}
		for _, err := range r.ScanFrom(key.Subject, key.Table, from) {
			if err != nil {
				return err
			}
			next = head(key, old.Version+1, queueOpen, now.Add(time.Microsecond))
			break
		}
		tx.BlindWrite(done...)
		tx.BlindWrite(next)
		return nil
	}
}
