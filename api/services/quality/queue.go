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
	// A slot's queue of loaded patients gets its first turn within queueInterval. That turn checks at least firstBatch
	// patients. Later turns check at least queueBatch patients every backlogInterval, because each turn costs a mutation.
	// Both rates come to 400 patients a second in a cluster.
	firstBatch, queueInterval   = 4, 40 * time.Second
	queueBatch, backlogInterval = 16, 160 * time.Second
	// In an idle cluster, a turn checks up to maxBatch patients. turnTime limits how many turns overlap.
	maxBatch, turnTime = 512, 400 * time.Millisecond
	// loadPause is how long after a queue's newest entry the load is taken to have ended.
	loadPause = 10 * time.Second
	// Turns begin on multiples of turnTick, so that those of neighbouring slots share read barriers and log entries.
	turnTick = 250 * time.Millisecond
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

// A queue consists of a head record, which has the timer, and its entries. While the head is open, entries can be added
// without writing it.
const (
	entryRest    = "e"
	queueOpen    = "open"
	queueClosing = "closing"
)

// head returns the write of a queue's head.
func head(key record.Key, version uint64, body string, due time.Time) record.Write {
	due = due.Truncate(turnTick)
	return record.Write{Key: key, Version: version, Body: []byte(body), Postings: []record.Posting{record.Due(due)}}
}

// enqueue adds a patient to their slot's queue. Only the first load writes the head, so later ones do not conflict.
func enqueue(tx *txn.Tx, person record.Subject, now time.Time) error {
	slot := person.Slot()
	key := record.Key{Subject: queueSubjects()[slot], Table: record.QualityQueues}
	old, _, err := tx.Get(key)
	if string(old.Body) != queueOpen { // stagger the slots to spread the work
		tx.Put(head(key, old.Version+1, queueOpen, now.Add(15*time.Second+queueInterval*time.Duration(slot)/record.Slots)))
	}
	key.Rest = entryRest
	tx.Append(key, []byte(person))
	return err
}

// processQueue is the task of a queue's head. A scan cannot detect a concurrent append, so an empty queue is removed in two
// steps. Marking the head as closing makes every load that saw it open conflict, so the next scan sees all entries.
func (s *server) processQueue(r record.Reader, key record.Key, now time.Time) (service.Job, error) {
	t, err := planTurn(r, key, now)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) service.Timer {
		began := time.Now()
		done, err := t.run(s.env.Scheduler, func(n fhir.Number) error { return s.check(ctx, n, began) })
		if err != nil {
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
	// required is how many of them it checks however busy the cluster is.
	required int
}

// planTurn reads the oldest entries of a queue. If one of them is recent, a load is still running, and the turn does
// only what is required. A queue of more than maxBatch older entries no longer gives way to the load.
func planTurn(r record.Reader, key record.Key, now time.Time) (turn, error) {
	queue, _, err := r.Get(key)
	if err != nil {
		return turn{}, err
	}
	t, limit := turn{required: queueBatch}, maxBatch
	if queue.Version == 1 {
		t.required = firstBatch
	}
	for entry, err := range r.ScanFrom(key.Subject, key.Table, entryRest) {
		if err != nil {
			return turn{}, err
		}
		key.Rest = strings.Clone(entry.Key.Rest)
		t.numbers, t.deletions = append(t.numbers, fhir.Number(entry.Body)), append(t.deletions, record.Write{Key: key})
		if now.Sub(time.UnixMicro(entry.Time)) < loadPause {
			limit = t.required
		}
		if len(t.numbers) >= limit {
			t.numbers, t.deletions = t.numbers[:limit], t.deletions[:limit]
			break
		}
	}
	return t, nil
}

// run checks the required patients, and then further ones until requests arrive or turnTime has passed. It returns the
// deletions for those that it has checked.
func (t turn) run(scheduler *background.Scheduler, check func(fhir.Number) error) ([]record.Write, error) {
	began := time.Now()
	for i, n := range t.numbers {
		if i >= t.required && (scheduler.Pacing() || time.Since(began) >= turnTime) {
			return t.deletions[:i], nil
		}
		if err := check(n); err != nil {
			return nil, err
		}
	}
	return t.deletions, nil
}

// advanceQueue returns the timer that deletes the processed entries, and reschedules or removes the queue.
func advanceQueue(done []record.Write) service.Timer {
	return func(tx *txn.Tx, key record.Key, now time.Time) error {
		r := tx.Untracked() // a timer already depends on its own record
		old, _, err := r.Get(key)
		if err != nil {
			return err
		}
		left := 0
		for _, err := range r.ScanFrom(key.Subject, key.Table, entryRest) {
			if err != nil {
				return err
			}
			if left++; left > len(done) {
				break
			}
		}
		next := head(key, old.Version+1, queueOpen, now.Add(queueInterval))
		switch {
		case left == 0 && string(old.Body) == queueClosing:
			next = record.Write{Key: key}
		case left <= len(done):
			next.Body = []byte(queueClosing)
		case old.Version == 1: // spread the slots over the longer interval
			spread := queueInterval * time.Duration(key.Subject.Slot()) % backlogInterval
			next = head(key, next.Version, queueOpen, now.Add(queueInterval+spread))
		default:
			next = head(key, next.Version, queueOpen, now.Add(backlogInterval))
		}
		tx.BlindWrite(done...)
		tx.BlindWrite(next)
		return nil
	}
}
