package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"vertebra/storage/record"
)

// The candidates are the subject's own tables and the queues, whatever its neighbours in the slot have, and whether the
// records are in memory or in files.
func TestCandidateTables(t *testing.T) {
	t.Parallel()
	subjects := []record.Subject{"s"}
	for i := 0; len(subjects) < 3; i++ {
		if s := record.Subject(fmt.Sprint("s", i)); s.Slot() == subjects[0].Slot() {
			subjects = append(subjects, s)
		}
	}
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	random, written := rand.New(rand.NewPCG(1, 2)), map[record.Key]bool{}
	for index := uint64(1); index <= 200; index++ {
		key := record.Key{Subject: subjects[random.IntN(3)], Table: record.Table(1 + random.IntN(int(record.LastTable)))}
		if key.Table.IsQueue() {
			key.Table = record.LastTable
		}
		written[key] = true
		key.Rest = fmt.Sprint(index)
		_, err := r.shard.Apply(index, 1, []record.Command{{Kind: record.KindMutation, Mutation: record.Mutation{
			Subject: key.Subject, Reads: []record.Read{{Key: key}}, Writes: []record.Write{{Key: key, Version: 1}},
		}}})
		must(t, err)
		if index%30 == 0 {
			r.flush(t)
		}
		v, err := r.shard.LazyView(index)
		must(t, err)
		for _, subject := range subjects {
			var want []record.Table
			for table := range record.LastTable + 1 {
				if table.IsQueue() || written[record.Key{Subject: subject, Table: table}] {
					want = append(want, table)
				}
			}
			if got, err := v.CandidateTables(subject, record.LastTable); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s at %d: got %v, %v, want %v", subject, index, got, err, want)
			}
		}
		v.Close()
	}
}
