package quality

import (
	"errors"
	"testing"
	"time"

	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestAQueueOfLoadedPeopleGivesWayToCalls(t *testing.T) {
	const person = record.Subject("9000000009")
	key, now := record.Key{Subject: queueSubjects()[person.Slot()], Table: record.QualityQueues}, time.Unix(1e9, 0)
	for busy, want := range map[bool]time.Duration{false: queueInterval, true: busyInterval} {
		shelf, loaded := recordtest.New(), record.Mutation{Subject: person}
		err := enqueue(shelf, &loaded, person, now)
		if err := errors.Join(err, shelf.Apply(loaded)); err != nil {
			t.Fatal(err)
		}
		turn, err := workedOff(nil, busy)(shelf, key, now)
		if err := errors.Join(err, shelf.Apply(turn)); err != nil {
			t.Fatal(err)
		}
		if rests := shelf.Due[key].Sub(now); rests != want {
			t.Errorf("busy %v: the queue rests for %v", busy, rests)
		}
	}
}
