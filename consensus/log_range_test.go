package consensus

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// The log holds entries 3 to 6 of term 1. A range is read only if both its ends match, because the group may have
// replaced the entries after 4 in term 2.
func TestReadRange(t *testing.T) {
	log := newMemoryLog()
	for index := uint64(3); index <= 6; index++ {
		must(t, log.Append(index, [][]byte{appendLogEntry(nil, &raft.Log{Index: index, Term: 1, Type: raft.LogNoop})}))
	}
	for _, c := range []struct {
		name           string
		after, through EntryID
		entries        int
		err            error
	}{
		{"both ends", EntryID{Index: 3, Term: 1}, EntryID{Index: 5, Term: 1}, 2, nil},
		{"an end that another leader wrote", EntryID{Index: 4, Term: 1}, EntryID{Index: 6, Term: 2}, 0, ErrBehind},
		{"an end that has not come", EntryID{Index: 4, Term: 1}, EntryID{Index: 7, Term: 1}, 0, ErrBehind},
		{"a start that is compacted", EntryID{Index: 1, Term: 1}, EntryID{Index: 5, Term: 1}, 0, ErrCompacted},
		{"a start of another history", EntryID{Index: 3, Term: 2}, EntryID{Index: 5, Term: 1}, 0, ErrCompacted},
	} {
		if entries, err := ReadRange(log, c.after, c.through, 1<<20); len(entries) != c.entries || !errors.Is(err, c.err) {
			t.Errorf("%s: %d entries, %v; want %d, %v", c.name, len(entries), err, c.entries, c.err)
		}
	}
}
