package quality

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

const (
	// duplicateScore is the minimum score of a possible duplicate. Scores are not symmetric, so pairs that reach
	// candidateScore are scored in both directions.
	duplicateScore, candidateScore = 0.90, 0.80
	// maxDuplicates limits the duplicates stored for one patient.
	maxDuplicates = 10
	// A slot's queue of loaded patients gets its first turn within queueInterval. That turn checks firstBatch patients,
	// which is all of a small load. Later turns check queueBatch patients every backlogInterval, because each turn costs
	// a mutation. Both rates come to 400 patients a second in a cluster.
	firstBatch, queueInterval   = 4, 40 * time.Second
	queueBatch, backlogInterval = 16, 160 * time.Second
	// checkCost estimates the CPU time of one check.
	checkCost = 700 * time.Microsecond
)

// tasks returns the tasks that check one patient, process a slot's queue, and count all patients.
func (s *server) tasks() map[record.Table]service.Task {
	return map[record.Table]service.Task{
		record.Quality: func(_ record.Reader, key record.Key, _ time.Time) (service.Job, error) {
			return func(ctx context.Context) service.Timer { return resultTimer(s.check(ctx, fhir.Number(key.Subject))) }, nil
		},
		record.QualityQueues: s.processQueue,
		record.QualitySummaries: func(record.Reader, record.Key, time.Time) (service.Job, error) {
			return func(ctx context.Context) service.Timer {
				_, err := s.count(ctx, true)
				return resultTimer(err)
			}, nil
		},
	}
}

// resultTimer returns the timer for a job that writes its own record. An error causes a retry.
func resultTimer(err error) service.Timer {
	return func(*txn.Tx, record.Key, time.Time) error { return err }
}

// detailsOf returns the details by which a patient's duplicates are found.
func detailsOf(patient []byte) matching.Details {
	p := people.DemographicsOf(patient)
	return matching.Details{Names: []matching.Name{{Family: p.Family, Given: p.FirstGiven()}}, Gender: p.Gender, Birth: p.Birth, Postcode: p.Postcode}
}

// check updates a patient's possible duplicates, and schedules a check for each one added or removed.
func (s *server) check(ctx context.Context, n fhir.Number) error {
	if err := s.env.Scheduler.Spend(ctx, background.Quality, checkCost); err != nil {
		return err
	}
	var read state
	var own matching.Details // empty for a superseded or invalidated number
	err := s.env.Store.View(ctx, record.Subject(n), func(r record.Reader) error {
		holder, err := people.HolderOf(r, n)
		if err != nil {
			return err
		}
		var patient record.Record
		if read, patient, err = currentState(r, n); holder.Into == "" && !holder.Invalidated {
			own = detailsOf(patient.Body)
		}
		return err
	})
	if err != nil {
		return err
	}
	found, err := s.matcher.Candidates(ctx, own, maxDuplicates+1)
	if err != nil {
		return err
	}
	others := slices.Clone(read.Duplicates)
	for _, c := range found {
		if c.Number != n && c.Score >= candidateScore && !slices.Contains(others, c.Number) {
			others = append(others, c.Number)
		}
	}
	var duplicates []fhir.Number
	for _, other := range others {
		// The checks of both patients compute the same two scores, so they agree.
		forth, err := s.matcher.Score(ctx, other, own)
		if err != nil {
			return err
		}
		back, err := s.matcher.Score(ctx, n, detailsOf(forth.Patient))
		if err != nil {
			return err
		}
		is := forth.Number == other && back.Number == n && max(forth.Score, back.Score) >= duplicateScore && len(duplicates) < maxDuplicates
		if is {
			duplicates = append(duplicates, other)
		}
		if is == slices.Contains(read.Duplicates, other) {
			continue
		}
		err = s.update(ctx, other, func(theirs *state) {
			rest := slices.DeleteFunc(slices.Clone(theirs.Duplicates), func(d fhir.Number) bool { return d == n })
			if is && len(rest) < maxDuplicates {
				rest = append(rest, n)
			}
			if len(rest) != len(theirs.Duplicates) {
				theirs.setDuplicates(rest, today(s.env.Now()))
				theirs.requestCheck()
			}
		})
		if err != nil {
			return err
		}
	}
	if read.Asked == 0 && slices.Equal(duplicates, read.Duplicates) && (read.Since[implausibleAge] != 0 || !read.TooOld.reachedBy(today(s.env.Now()))) {
		return nil // the usual case after a load
	}
	return s.update(ctx, n, func(mine *state) {
		if mine.Asked != read.Asked || mine.Identity != read.Identity { // changed during the check
			duplicates = slices.Compact(slices.Sorted(slices.Values(slices.Concat(duplicates, mine.Duplicates))))
			mine.Duplicates = duplicates[:min(len(duplicates), maxDuplicates)]
			mine.requestCheck()
			return
		}
		mine.setDuplicates(duplicates, today(s.env.Now()))
		mine.Asked = 0
	})
}

// update changes a patient's state in a transaction.
func (s *server) update(ctx context.Context, n fhir.Number, change func(*state)) error {
	now := s.env.Now()
	return s.env.Store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
		state, patient, err := currentState(tx, n)
		if err != nil || patient.Version == 0 {
			return err
		}
		change(&state)
		return state.write(tx, now, true, patient.Version)
	})
}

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
func (s *server) processQueue(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	queue, _, err := r.Get(key)
	if err != nil {
		return nil, err
	}
	batch := queueBatch
	if queue.Version == 1 {
		batch = firstBatch
	}
	var numbers []fhir.Number
	var done []record.Write
	for entry, err := range r.ScanFrom(key.Subject, key.Table, entryRest) {
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, fhir.Number(entry.Body))
		if done = append(done, record.Write{Key: record.Key{Subject: key.Subject, Table: key.Table, Rest: strings.Clone(entry.Key.Rest)}}); len(done) == batch {
			break
		}
	}
	return func(ctx context.Context) service.Timer {
		for _, n := range numbers {
			if err := s.check(ctx, n); err != nil {
				return resultTimer(err)
			}
		}
		return advanceQueue(done)
	}, nil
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
