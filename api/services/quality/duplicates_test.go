package quality

import (
	"errors"
	"testing"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestQueuesWithABacklogTakeTurnsEvenly(t *testing.T) {
	now, secondTurns := time.Unix(1e9, 0), map[time.Duration]int{}
	for _, subject := range queueSubjects()[:40] {
		key := record.Key{Subject: subject, Table: record.QualityQueues}
		shelf := recordtest.New()
		loaded, err := txn.Run(shelf, subject, func(tx *txn.Tx) error { return enqueue(tx, subject, now) })
		if err := errors.Join(err, shelf.Apply(loaded)); err != nil {
			t.Fatal(err)
		}
		takeTurn := func() (rest time.Duration) {
			turn, err := advanceQueue(nil).Rule(shelf, key, now)
			if err := errors.Join(err, shelf.Apply(turn)); err != nil {
				t.Fatal(err)
			}
			return shelf.Due[key].Sub(now)
		}
		secondTurns[takeTurn()]++
		if rest := takeTurn(); rest != backlogInterval {
			t.Errorf("the third turn follows after %v", rest)
		}
	}
	for rest := queueInterval; rest <= backlogInterval; rest += queueInterval {
		if secondTurns[rest] != 10 {
			t.Fatalf("second turns follow after %v", secondTurns)
		}
	}
}
