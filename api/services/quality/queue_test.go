package quality

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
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

func TestTurnLength(t *testing.T) {
	for _, test := range []struct {
		name              string
		version           uint64
		entries           int
		loading, requests bool
		checkTakes        time.Duration
		want              int
	}{
		{name: "idle", version: 1, entries: 50, want: 50},
		{name: "long queue", version: 2, entries: maxBatch + 9, want: maxBatch},
		{name: "first turn during a load", version: 1, entries: 50, loading: true, want: firstBatch},
		{name: "later turn during a load", version: 2, entries: 50, loading: true, want: queueBatch},
		{name: "short queue during a load", version: 2, entries: 3, loading: true, want: 3},
		{name: "beside requests", version: 2, entries: 50, requests: true, want: queueBatch},
		{name: "slow checks", version: 2, entries: 50, checkTakes: turnTime / 20, want: 20},
		{name: "very slow checks", version: 2, entries: 50, checkTakes: turnTime, want: queueBatch},
	} {
		synctest.Test(t, func(t *testing.T) {
			now, key := time.Now(), record.Key{Subject: queueSubjects()[0], Table: record.QualityQueues}
			records := []record.Record{{Key: key, Version: test.version}}
			for i := range test.entries {
				entry := record.Record{Key: key, Version: 1, Time: now.Add(-loadPause).UnixMicro(), Body: fmt.Appendf(nil, "%04d", i)}
				entry.Key.Rest = entryRest + string(entry.Body)
				records = append(records, entry)
			}
			if test.loading {
				records[test.entries].Time = now.UnixMicro()
			}
			planned, err := planTurn(recordtest.New(records...), key, now)
			if err != nil {
				t.Fatal(err)
			}
			scheduler := background.New(2)
			scheduler.SetPeersServing(test.requests)
			var checked []fhir.Number
			done, err := planned.run(scheduler, func(n fhir.Number) error {
				checked = append(checked, n)
				time.Sleep(test.checkTakes)
				return nil
			})
			if err != nil || len(checked) != test.want || len(done) != test.want {
				t.Fatalf("%s: checked %d and deleted %d, want %d; error %v", test.name, len(checked), len(done), test.want, err)
			}
			for i, deletion := range done {
				if deletion.Key != records[i+1].Key || string(checked[i]) != string(records[i+1].Body) {
					t.Fatalf("%s: step %d checked %s and deleted %v", test.name, i, checked[i], deletion.Key)
				}
			}
		})
	}
}
