package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// proposeInVain proposes at a replica that has no majority.
func proposeInVain(t *testing.T, r *replica, line string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if _, err := r.group.Propose(ctx, Proposal{Payload: []byte(line)}); !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("without a majority: %v", err)
	}
}

func (n *network) setCutAll(cut bool, names ...string) {
	for _, name := range names {
		n.setCut(name, cut)
	}
}

// until waits for r to reach the other replica's applied index.
func (r *replica) until(other *replica) {
	r.net.t.Helper()
	for range 1000 {
		if r.group.AppliedIndex() >= other.group.AppliedIndex() {
			return
		}
		<-time.After(10 * time.Millisecond)
	}
	r.net.t.Fatalf("%s is behind %s (%v):\n%+v\n%+v", r.name, other.name, r.group.closedErr(), r.group.Stats(), other.group.Stats())
}

// Node a holds an uncommitted entry, installs a snapshot past it and becomes leader. It must not replicate that entry
// to the lagging node e.
func TestSnapshotDiscardsUncommittedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 200}, "a", "b", "c", "d", "e")
		defer n.close()
		a, e := n.lead("a"), n.nodes["e"]
		propose(t, a.group, "begin")
		n.settle()
		n.setCut("e", true)
		// Raft sends 64 entries at a time. Make the uncommitted entry the last of e's first batch.
		for last := e.group.LastIndex(); a.group.LastIndex() < last+63; {
			propose(t, a.group, fmt.Sprint("missed ", a.group.LastIndex()))
		}
		n.setCut("a", true)
		proposeInVain(t, a, "never committed")
		b := n.lead("b")
		for i := range 300 {
			propose(t, b.group, fmt.Sprint("acknowledged ", i))
		}
		must(t, b.group.Compactor.Snapshot())
		n.setCut("a", false)
		n.settle()
		n.lead("a")
		e.machine.setAlone(true) // simulate a slow snapshot transfer
		n.setCut("e", false)
		<-time.After(2 * time.Second)
		if slices.Contains(e.machine.all(), "never committed") {
			t.Error("e has applied what was never committed")
		}
		e.machine.setAlone(false)
		propose(t, n.leader().group, "after")
		n.settle()
		if got, want := e.machine.all(), n.leader().machine.all(); !slices.Equal(got, want) {
			t.Errorf("e has applied %d lines, the leader %d", len(got), len(want))
		}
	})
}

// Node c installs a snapshot, and the next leader truncates the entries after it. If old is set, c also has uncommitted
// entries from before the snapshot.
func TestReplicationResumesAfterSnapshot(t *testing.T) {
	for _, old := range []bool{false, true} {
		t.Run(fmt.Sprintf("old entries %v", old), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c", "d", "e")
				defer n.close()
				c := n.lead("c")
				n.settle()
				n.setCut("c", true)
				if old {
					proposeInVain(t, c, "at c alone")
				}
				a := n.lead("a")
				for i := range 12 {
					propose(t, a.group, fmt.Sprint("missed ", i))
				}
				n.settle()
				must(t, a.group.Compactor.Snapshot())
				n.setCut("c", false)
				c.until(a)

				n.setCutAll(true, "b", "d", "e")
				proposeInVain(t, a, "at a and c alone")
				n.setCut("a", true)
				n.setCutAll(false, "b", "d", "e")
				leader := n.leader()
				propose(t, leader.group, "after")
				c.until(leader)
				if err := c.group.closedErr(); err != nil {
					t.Error(err)
				}
				n.setCut("a", false)
			})
		})
	}
}

// Installing a delayed snapshot would revert raft to the snapshot's configuration, despite later changes in the log.
func TestALateSnapshotBringsNoFormerServersBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
		defer n.close()
		a, c := n.lead("a"), n.nodes["c"]
		n.setCut("c", true)
		for i := range 12 {
			propose(t, a.group, fmt.Sprint("missed ", i))
		}
		must(t, a.group.Compactor.Snapshot())
		n.setCut("c", false)
		c.until(a)
		sent := a.group.snapshots.newest.Load()
		again := func() error {
			return a.transport.InstallSnapshot("c", "c", &raft.InstallSnapshotRequest{
				RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("a")},
				SnapshotVersion: raft.SnapshotVersionMax, Term: a.group.Term(), Size: sent.Meta.Size,
				LastLogIndex: sent.Meta.Index, LastLogTerm: sent.Meta.Term,
				Configuration: raft.EncodeConfiguration(sent.Meta.Configuration), ConfigurationIndex: sent.Meta.ConfigurationIndex,
			}, &raft.InstallSnapshotResponse{}, bytes.NewReader(sent.Data))
		}
		must(t, a.group.Membership.Demote(timeout(t), "b", 0))
		n.agree("(b) a c", "a", "b", "c")
		if again() == nil {
			t.Error("a late snapshot was installed")
		}
		n.agree("(b) a c", "a", "b", "c")
		propose(t, a.group, "after")
		c.until(a)
	})
}

// Node c's acknowledgement is lost and the leader compacts those entries. The leader must learn from its snapshot offer
// that c already has them.
func TestReplicationResumesAfterUnneededSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
		defer n.close()
		a, c := n.lead("a"), n.nodes["c"]
		n.settle()
		n.setCut("c", true)
		before := c.group.LastIndex()
		for i := range 12 {
			propose(t, a.group, fmt.Sprint("unanswered ", i))
		}
		must(t, c.hear(a, before))
		must(t, a.group.Compactor.Snapshot())
		n.setCut("c", false)
		propose(t, a.group, "after")
		c.until(a)
	})
}

// hear delivers the leader's entries above the given index to r, and drops the response.
func (r *replica) hear(leader *replica, after uint64) error {
	_, oneWay := raft.NewInmemTransport("")
	oneWay.Connect(raft.ServerAddress(r.name), r.transport)
	request := raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.name), Addr: []byte(leader.name)},
		Term:      leader.group.Term(), PrevLogEntry: after,
	}
	for index := after; index <= leader.group.LastIndex(); index++ {
		entry := new(raft.Log)
		if err := leader.group.logs.GetLog(index, entry); err != nil {
			return err
		}
		request.Entries = append(request.Entries, entry)
		if index == after {
			request.PrevLogTerm, request.Entries = entry.Term, nil
		}
	}
	var resp raft.AppendEntriesResponse
	if err := oneWay.AppendEntries(raft.ServerID(r.name), raft.ServerAddress(r.name), &request, &resp); err != nil || !resp.Success {
		return fmt.Errorf("%s refuses: %v", r.name, err)
	}
	return nil
}

// An interrupted restore is reported, and the replica opens once a source is available.
func TestAnInterruptedRestoreIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
		images, _ := overshoot(n)
		defer n.close()
		defer n.nodes["c"].start()
		interrupted := 0
		for _, i := range images {
			unfinished, err := RestorePending(i.log, i.machine)
			must(t, err)
			if !unfinished {
				continue
			}
			interrupted++
			i.machine.setAlone(true)
			if _, err := openAlone(t, i); !errors.Is(err, ErrNotRestored) {
				t.Errorf("with nobody to restore from: %v", err)
			}
			i.machine.setAlone(false)
			g, err := openAlone(t, i)
			must(t, err)
			closeGroup(t, g)
		}
		if interrupted == 0 {
			t.Error("no crash came while the state was restored")
		}
	})
}

// Raft stores a received snapshot before it restores the state and discards the log. A comparison with the leader in
// between must not take the log's uncommitted entries for committed ones.
func TestSnapshotBeingInstalledIsNoDivergence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 200}, "a", "b", "c")
		defer n.close()
		c := n.lead("c")
		n.settle()
		n.setCut("c", true)
		proposeInVain(t, c, "at c alone")
		a := n.lead("a")
		for i := range 12 {
			propose(t, a.group, fmt.Sprint("missed ", i))
		}
		must(t, a.group.Compactor.Snapshot())
		must(t, c.group.History.snapshots.put(a.group.History.snapshots.newest.Load()))
		own, err := c.group.History.Extent(false)
		must(t, err)
		tail, err := a.group.History.Tail(a.group.Term(), own.Last)
		must(t, err)
		must(t, c.group.History.CheckDivergence(own, tail))
	})
}
