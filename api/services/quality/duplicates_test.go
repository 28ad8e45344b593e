package quality

import (
	"errors"
	"testing"
	"time"

	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestQueueRestsLongerWhileItHasABacklog(t *testing.T) {
	const person = record.Subject("9000000009")
	key, now := record.Key{Subject: queueSubjects()[person.Slot()], Table: record.QualityQueues}, time.Unix(1e9, 0)
	for backlog, want := range map[bool]time.Duration{false: queueInterval, true: backlogInterval} {
		shelf, loaded := recordtest.New(), record.Mutation{Subject: person}
		err := enqueue(shelf, &loaded, person, now)
		if err := errors.Join(err, shelf.Apply(loaded)); err != nil {
			t.Fatal(err)
		}
		var done []record.Write
		for entry := range shelf.ScanFrom(key.Subject, key.Table, entryRest) {
			if !backlog {
				done = append(done, record.Write{Key: entry.Key})
			}
		}
		turn, err := workedOff(done)(shelf, key, now)
		if err := errors.Join(err, shelf.Apply(turn)); err != nil {
			t.Fatal(err)
		}
		if rests := shelf.Due[key].Sub(now); rests != want {
			t.Errorf("backlog %v: the queue rests for %v", backlog, rests)
		}
	}
}
