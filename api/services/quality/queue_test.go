package quality

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// storedQueue returns the key of an open queue's head, and the head followed by its entries.
func storedQueue(entries int) (record.Key, []record.Record) {
	key := record.Key{Subject: queueSubject(0), Table: record.QualityQueues}
	records := []record.Record{{Key: key, Version: 1, Body: []byte(queueOpen)}}
	for i := range entries {
		entry := record.Record{Key: key, Version: 1, Body: fmt.Appendf(nil, "%04d", i)}
		entry.Key.Rest = entryRest + string(entry.Body)
		records = append(records, entry)
	}
	return key, records
}

func TestQueueContinuesAtOnceUntilItIsEmpty(t *testing.T) {
	key, records := storedQueue(maxBatch + 1)
	now, store := time.Unix(1e9, 0), recordtest.New(records...)
	for i, want := range []struct {
		checks int
		head   string
		rest   time.Duration
	}{{maxBatch, queueOpen, time.Microsecond}, {1, queueClosing, closeDelay}, {}} {
		planned, err := planTurn(store, key)
		if err != nil || len(planned.numbers) != want.checks {
			t.Fatalf("turn %d has %d checks, want %d; error %v", i, len(planned.numbers), want.checks, err)
		}
		m, err := advanceQueue(planned.deletions).Rule(store, key, now)
		if err := errors.Join(err, store.Apply(m)); err != nil {
			t.Fatal(err)
		}
		head, exists, _ := store.Get(key)
		if rest := store.Due[key].Sub(now); string(head.Body) != want.head || exists && rest != want.rest {
			t.Errorf("after turn %d the head is %q and due in %v, want %+v", i, head.Body, rest, want)
		}
	}
}

func TestTurnLength(t *testing.T) {
	for _, test := range []struct {
		name       string
		checkTakes time.Duration
		failing    fhir.Number
		want       int
	}{
		{name: "fast checks", want: 50},
		{name: "slow checks", checkTakes: turnTime / 20, want: 20},
		{name: "very slow checks", checkTakes: 2 * turnTime, want: 1},
		{name: "a check fails", failing: "0007", want: 7},
	} {
		synctest.Test(t, func(t *testing.T) {
			key, records := storedQueue(50)
			planned, err := planTurn(recordtest.New(records...), key)
			if err != nil {
				t.Fatal(err)
			}
			var checked []fhir.Number
			done, err := planned.run(t.Context(), func(n fhir.Number) error {
				if n == test.failing {
					return txn.ErrCorrupt
				}
				checked = append(checked, n)
				time.Sleep(test.checkTakes)
				return nil
			})
			if (err != nil) != (test.failing != "") || len(checked) != test.want || len(done) != test.want {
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
