package events

import (
	"encoding/binary"
	"time"

	"vertebra/api/framework/fact"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// testSignalEvery is the interval of the test signal, with which subscribers can verify delivery.
const testSignalEvery = 15 * time.Minute

// testSignalBehind limits how far the timer catches up after a gap.
const testSignalBehind = 7 * 24 * time.Hour

// testSignalKey returns the key of the timer, which the first subscription to test signals creates.
func testSignalKey() record.Key {
	return record.Key{Subject: RegistrySubject, Table: record.EventStages, Rest: "test-signal"}
}

// testSignalWrite returns the write that schedules the next signal.
func testSignalWrite(due time.Time) record.Write {
	return record.Write{Key: testSignalKey(),
		Body:     binary.BigEndian.AppendUint64(nil, uint64(due.UnixMicro())),
		Postings: []record.Posting{record.Due(due)}}
}

// startTestSignals creates the timer if the filter selects test signals and it does not exist.
func startTestSignals(tx *txn.Tx, f Filter, now time.Time) error {
	if family, ok := familyOf(f.Type); !ok || family != fact.TestSignal {
		return nil
	}
	_, found, err := tx.Untracked().Get(testSignalKey())
	if err != nil || found {
		return err
	}
	tx.Put(testSignalWrite(now.Truncate(testSignalEvery).Add(testSignalEvery)))
	return nil
}

// DueTestSignal is the timer that emits a test signal and schedules the next.
func DueTestSignal(tx *txn.Tx, key record.Key, now time.Time) error {
	rec, found, err := tx.Get(key)
	if err != nil || !found || len(rec.Body) != 8 {
		return err
	}
	due := time.UnixMicro(int64(binary.BigEndian.Uint64(rec.Body)))
	next := due.Add(testSignalEvery)
	if now.Sub(next) > testSignalBehind {
		next = now.Truncate(testSignalEvery)
	}
	f := fact.Fact{Kind: fact.TestSignal, Subject: RegistrySubject}
	tx.Put(testSignalWrite(next))
	tx.Emit(f.Event())
	return nil
}
