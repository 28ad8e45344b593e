package shard

import (
	"testing"

	"vertebra/storage"
	"vertebra/storage/record"
)

func TestTableWrites(t *testing.T) {
	write := func(table record.Table) record.Command {
		writes := []record.Write{{Key: record.Key{Table: table}}}
		return record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Writes: writes}}
	}
	var w tableWrites
	for _, step := range []struct {
		name     string
		index    uint64
		command  record.Command
		at, want uint64
	}{
		{"after a restart", 11, write(9), 11, 10},
		{"a write", 12, write(1), 12, 12},
		{"another table", 13, write(9), 13, 12},
		{"a write that is not visible", 14, write(2), 13, 13},
		{"a marker", 15, record.Command{Kind: record.KindMarker}, 15, 14},
		{"a wipe", 16, record.Command{Kind: record.KindWipe}, 16, 16},
		{"a snapshot", 17, write(9), 30, 30},
		{"after the snapshot", 31, write(9), 31, 30},
	} {
		w.note(step.index-1, []storage.Entry{{Index: step.index, Commands: []record.Command{step.command}}})
		if got := w.sameSince(step.at, []record.Table{1, 2}); got != step.want {
			t.Errorf("%s: got %d, want %d", step.name, got, step.want)
		}
	}
}
