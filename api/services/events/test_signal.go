package events

import (
	"encoding/binary"
	"time"

	"vertebra/api/framework/fact"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// testSignalEvery is how often there is a test signal (contract 3.2), so that a
// subscriber sees that it is heard.
const testSignalEvery = 15 * time.Minute

// testSignalBehind bounds how many are made up for when time jumps.
const testSignalBehind = 7 * 24 * time.Hour

// testSignalKey is the record that comes due. It is made with the first subscription to
// test signals: without one there is nobody to hear them.
func testSignalKey() record.Key {
	return record.Key{Subject: Register, Table: record.EventStages, Rest: "test-signal"}
}

// testSignalWrite has the next signal come due.
func testSignalWrite(due time.Time) record.Write {
	return record.Write{Key: testSignalKey(),
		Body:     binary.BigEndian.AppendUint64(nil, uint64(due.UnixMicro())),
		Postings: []record.Posting{record.Due(due)}}
}

// startTestSignals adds the timer to the first subscription that hears it.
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

// DueTestSignal decides the signal whose time has come, and the next.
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
	f := fact.Fact{Kind: fact.TestSignal, Of: Register}
	tx.Put(testSignalWrite(next))
	tx.Emit(f.Event())
	return nil
}
