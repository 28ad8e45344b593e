package events

import (
	"encoding/binary"
	"time"

	"vertebra/api/framework/fact"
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
func testSignalWrite(version uint64, due time.Time) record.Write {
	return record.Write{Key: testSignalKey(), Version: version,
		Body:     binary.BigEndian.AppendUint64(nil, uint64(due.UnixMicro())),
		Postings: []record.Posting{record.Due(due)}}
}

// startTestSignals adds the timer to the first subscription that hears it.
func startTestSignals(r record.Reader, f Filter, now time.Time, m *record.Mutation) error {
	if family, ok := familyOf(f.Type); !ok || family != fact.TestSignal {
		return nil
	}
	_, found, err := r.Get(testSignalKey())
	if err != nil || found {
		return err
	}
	m.Reads = append(m.Reads, record.Read{Key: testSignalKey()})
	m.Writes = append(m.Writes, testSignalWrite(1, now.Truncate(testSignalEvery).Add(testSignalEvery)))
	return nil
}

// DueTestSignal decides the signal whose time has come, and the next.
func DueTestSignal(r record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
	rec, found, err := r.Get(key)
	if err != nil || !found || len(rec.Body) != 8 {
		return record.Mutation{}, err
	}
	due := time.UnixMicro(int64(binary.BigEndian.Uint64(rec.Body)))
	next := due.Add(testSignalEvery)
	if now.Sub(next) > testSignalBehind {
		next = now.Truncate(testSignalEvery)
	}
	f := fact.Fact{Kind: fact.TestSignal, Of: Register}
	return record.Mutation{Subject: key.Subject, Writes: []record.Write{testSignalWrite(rec.Version+1, next)},
		Events: []record.Event{f.Event()}}, nil
}
