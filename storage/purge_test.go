package storage

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"vertebra/storage/record"
)

// A purge removes replaced versions with their documents and postings, also those of a record that was deleted earlier,
// and nothing outside its scope. It takes several commands if there are many.
func TestPurge(t *testing.T) {
	const subject, neighbour = "patient", "patient2"
	keys := []record.Key{
		{Subject: subject, Table: 1}, {Subject: subject, Table: 1, Rest: "deleted"},
		{Subject: subject, Table: 200, Rest: "a"}, {Subject: neighbour, Table: 1},
	}
	for _, c := range []struct {
		purge record.Purge
		// covered is the number of keys that it covers, from the first.
		covered int
	}{
		{record.Purge{Scope: record.PurgeRecord, Table: 1}, 1},
		{record.Purge{Scope: record.PurgeTable, Table: 1}, 2},
		{record.Purge{Scope: record.PurgeSubject}, 3},
	} {
		r := openReplica(t, NewCrashableMemFS())
		apply := func(command record.Command) {
			encoded, err := command.AppendBinary(nil)
			must(t, err)
			decoded, err := record.DecodeCommand(encoded)
			must(t, err)
			if !reflect.DeepEqual(decoded.Mutation.Purges, command.Mutation.Purges) {
				t.Fatalf("decoded %+v", decoded.Mutation.Purges)
			}
			_, err = r.shard.Apply(r.shard.AppliedIndex()+1, 1, []record.Command{decoded})
			must(t, err)
		}
		mutate := func(m record.Mutation) {
			m.Subject = subject
			apply(record.Command{Kind: record.KindMutation, Mutation: m})
		}
		write := func(i int, version uint64, text string) record.Write {
			value := fmt.Appendf(nil, "%s%d/%d", text, i, version)
			return record.Write{Key: keys[i], Version: version, KeepHistory: true, Body: value, Document: value,
				Postings: []record.Posting{{Field: 1, Value: value}}}
		}
		const versions = 60
		for v := uint64(1); v <= versions; v++ {
			mutate(record.Mutation{Writes: []record.Write{
				write(0, v, "old"), write(1, v, "old"), write(2, v, "old"), write(3, v, "old"),
			}})
		}
		mutate(record.Mutation{Writes: []record.Write{{Key: keys[1], KeepHistory: true}}})
		mutate(record.Mutation{Purges: []record.Purge{c.purge}, Writes: []record.Write{
			write(0, versions+1, "new"), write(2, versions+1, "new"), write(3, versions+1, "new"),
		}})
		mutate(record.Mutation{Writes: []record.Write{write(0, versions+2, "later")}})

		commands := 0
		for more := true; more; commands++ {
			apply(record.Command{Kind: record.KindCollect, Floor: r.shard.AppliedIndex()})
			var err error
			more, err = r.shard.Collectable()
			must(t, err)
		}
		if commands < 2 {
			t.Errorf("scope %d: one command did all the work", c.purge.Scope)
		}
		must(t, r.shard.DropQueue(r.shard.AppliedIndex())) // as a node does once the search index has it
		stored := func(text string) (found bool) {
			for kv, err := range scan(r.store.state, span{}) {
				must(t, err)
				found = found || bytes.Contains(kv.key, []byte(text)) || bytes.Contains(kv.value, []byte(text))
			}
			return found
		}
		for i := range keys {
			if found := stored(fmt.Sprint("old", i)); found != (i >= c.covered) {
				t.Errorf("scope %d: the history of key %d is stored: %t", c.purge.Scope, i, found)
			}
		}
		if !stored("new0") || !stored("later0") || !stored("new2") {
			t.Errorf("scope %d: a version that was current at the purge is gone", c.purge.Scope)
		}
		r.check(t)
		r.close(t)
	}
}
