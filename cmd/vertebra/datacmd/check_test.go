package datacmd

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Ended restrictions can be listed from one node's data directory, without the rest of its cluster.
func TestEndedRestrictionsAreListed(t *testing.T) {
	dir := t.TempDir()
	store, err := storage.Open(dir, storage.Options{})
	if err != nil {
		t.Fatal(err)
	}
	halves := []struct{ low, high record.Slot }{{0, record.ControlSlot / 2}, {record.ControlSlot/2 + 1, record.ControlSlot - 1}}
	for i, number := range []string{"9990000034", "9990000042", "9990000050"} {
		last := []string{"U", "R", "U"}[i]
		for at, security := range []string{"R", last} {
			line := fmt.Sprintf(`{"resourceType":"Patient","id":%q,"meta":{"security":[{"code":%q}]},"name":[{"use":"usual","family":"Smith"}],"gender":"female","birthDate":"19%d0-01-01"}`, number, security, 5+at)
			seed, err := demographics.ParseSeed([]byte(line))
			if err != nil {
				t.Fatal(err)
			}
			shard := 0
			if (record.Key{Subject: seed.Subject()}).Slot() > halves[0].high {
				shard = 1
			}
			opened, err := store.Shard(storage.ShardID(shard+1), halves[shard].low, halves[shard].high)
			if err != nil {
				t.Fatal(err)
			}
			view, err := opened.View(opened.AppliedIndex())
			if err != nil {
				t.Fatal(err)
			}
			loaded, err := txn.Run(view, seed.Subject(), seed.Put)
			view.Close()
			if err != nil {
				t.Fatal(err)
			}
			result, err := opened.Apply(opened.AppliedIndex()+1, 1, []record.Command{{Kind: record.KindMutation, Mutation: loaded}})
			if err != nil || result[0].Conflict != nil {
				t.Fatal(result, err)
			}
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := listEndedRestrictions(t.Context(), &out, dir, nil); err != nil {
		t.Fatal(err)
	}
	got := out.String()
	if !strings.Contains(got, "9990000034  ") || !strings.Contains(got, "9990000050  ") || strings.Contains(got, "9990000042") ||
		strings.Count(got, "a load said unrestricted\n") != 2 || !strings.HasSuffix(got, "2 restrictions ended\n") {
		t.Errorf("listed:\n%s", got)
	}
}
