package consensus

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The leader hears nothing from c, which meanwhile applies and compacts the entries that the leader will repeat.
func TestLeaderRepeatsEntriesThatAFollowerHasCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
		defer n.close()
		leader, follower := n.lead("a"), n.nodes["c"]
		n.settle()
		n.setUnheard("c")
		for i := range 30 {
			propose(t, leader.group, fmt.Sprint("line ", i))
		}
		follower.until(leader)
		must(t, follower.group.Compactor.Snapshot())
		n.setUnheard("")
		propose(t, leader.group, "last")
		<-time.After(time.Minute)
		if got, want := follower.machine.all(), leader.machine.all(); !slices.Equal(got, want) {
			t.Errorf("the follower has %d lines, the leader %d", len(got), len(want))
		}
	})
}

// The snapshot ends with entry 20 of term 3, and the log begins with entry 18.
func TestScreenAppend(t *testing.T) {
	type appended struct{ prev, prevTerm, count, term uint64 }
	h := history{core: &core{snapshots: &snapshotStore{}, logs: &logStore{first: 18, last: 25}}}
	h.snapshots.newest.Store(&storedSnapshot{Meta: raft.SnapshotMeta{Index: 20, Term: 3}})
	for name, c := range map[string]struct{ sent, want appended }{
		"a heartbeat":                  {appended{}, appended{}},
		"the log has the previous one": {appended{18, 3, 5, 3}, appended{18, 3, 5, 3}},
		"across the snapshot":          {appended{10, 2, 15, 3}, appended{20, 3, 5, 3}},
		"from the first entry":         {appended{0, 0, 22, 3}, appended{20, 3, 2, 3}},
		"of another history":           {appended{10, 2, 15, 4}, appended{20, 4, 5, 4}},
		"below the snapshot":           {appended{10, 2, 5, 3}, appended{20, 3, 0, 0}},
		"empty, below the snapshot":    {appended{10, 2, 0, 0}, appended{20, 3, 0, 0}},
		"below it, of a later term":    {appended{10, 2, 5, 4}, appended{10, 2, 5, 4}},
	} {
		request := &raft.AppendEntriesRequest{PrevLogEntry: c.sent.prev, PrevLogTerm: c.sent.prevTerm}
		for i := range c.sent.count {
			request.Entries = append(request.Entries, &raft.Log{Index: c.sent.prev + 1 + i, Term: c.sent.term})
		}
		h.ScreenAppend(request)
		got := appended{prev: request.PrevLogEntry, prevTerm: request.PrevLogTerm, count: uint64(len(request.Entries))}
		if got.count > 0 && request.Entries[0].Index == got.prev+1 {
			got.term = request.Entries[0].Term
		}
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
