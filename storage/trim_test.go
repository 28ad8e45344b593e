package storage

import (
	"runtime"
	"testing"

	"vertebra/storage/record"
)

// A quiet node accumulates a day of trims in one memtable. They must not be range deletions, which the next read would
// have to sort.
func TestTrimAgainAndAgain(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	m := record.Mutation{Subject: "9000000009", Events: []record.Event{{Type: "changed", Subject: "9000000009"}}}
	index := uint64(0)
	for range 300 {
		_, err := r.shard.ApplyBatch([]Entry{
			{Index: index + 1, Term: 1, Commands: []record.Command{{Kind: record.KindMutation, Mutation: m}}},
			{Index: index + 2, Term: 1, Commands: []record.Command{{Kind: record.KindTrim, Floor: index}}},
		})
		must(t, err)
		index += 2
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	v, err := r.shard.View(index)
	must(t, err)
	defer v.Close()
	for e, err := range v.Events(0) {
		must(t, err)
		if e.Index != index-1 {
			t.Fatalf("there is an event of %d, and %d were applied", e.Index, index)
		}
	}
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > 1<<20 { // range deletions take 2.8 MB; allow for background allocations
		t.Fatalf("the first read after it took %d KB", took>>10)
	}
}
