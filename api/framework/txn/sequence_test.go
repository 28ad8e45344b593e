package txn_test

import (
	"slices"
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestSequenceCombinesItsParts(t *testing.T) {
	counters := txn.Table[int]{ID: 200}
	key := counters.Key("s", "")
	increment := func(tx *txn.Tx) error {
		n, _, err := counters.Get(tx, key)
		counters.Put(tx, key, n+1)
		tx.Emit(record.Event{Type: "incremented"})
		return err
	}
	m, err := txn.Run(recordtest.New(), "s", func(tx *txn.Tx) error { return tx.Sequence(increment, increment) })
	if err != nil || len(m.Writes) != 1 || string(m.Writes[0].Body) != "2" || len(m.Events) != 2 {
		t.Fatalf("%+v, %v", m, err)
	}
	if !slices.Equal(m.Reads, []record.Read{{Key: key}}) {
		t.Errorf("the preconditions are %v, want only the record's absence", m.Reads)
	}
}
