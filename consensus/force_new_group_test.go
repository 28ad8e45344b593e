package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// newEra is the first index of a new history in these tests.
const newEra = 1000

// refound makes a closed replica of the network the only voter of its group.
func refound(r *replica) error {
	return ForceNewGroup(Config{Group: 1, ServerID: r.name, Address: r.name, Log: r.log, Machine: r.machine}, newEra)
}

// After losing two of three servers, the survivor serves all its data and replicates it to new servers.
func TestForceNewGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetworkOf(t, Limits{SnapshotEntries: 8, TrailingEntries: 2}, 3, "a", "b", "c", "d")
		defer n.close()
		for i := range 12 {
			propose(t, n.leader().group, fmt.Sprint("before", i))
		}
		n.lead("a")
		n.setCut("c", true) // this one is behind
		propose(t, n.leader().group, "the last")
		n.settleOf("a", "b")
		for _, gone := range []string{"a", "c"} {
			n.nodes[gone].close()
			n.setCut(gone, true)
		}
		b := n.nodes["b"]
		want := b.machine.all()
		b.restart(func() {
			for range 2 { // it can be repeated
				must(t, refound(b))
			}
		})
		must(t, b.group.Leadership.AwaitLeadership(timeout(t)))
		if got := b.machine.all(); !slices.Equal(got, want) || got[len(got)-1] != "the last" {
			t.Errorf("it has %q, and had %q", got, want)
		}
		if at := propose(t, b.group, "after").Index; at <= newEra {
			t.Errorf("the new history goes on at %d", at)
		}
		must(t, b.group.Membership.AddVoter(timeout(t), "d", "d", 0))
		propose(t, b.group, "of two")
		n.settleOf("b", "d")
		if got := n.nodes["d"].machine.all(); !slices.Equal(got, append(want, "after", "of two")) {
			t.Errorf("the new server has %q", got)
		}
	})
}

// After a power loss at any write, repeating the call gives the same result.
func TestForceNewGroupSurvivesCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{SnapshotEntries: 8, TrailingEntries: 2}, "a", "b", "c")
		for i := range 12 {
			propose(t, n.leader().group, fmt.Sprint("before", i))
		}
		n.settle()
		n.close()
		b := n.nodes["b"]
		log, machine := crashTogether(b.log, b.machine)
		var images []image
		take := func() {
			log, machine := crashTogether(log, machine)
			images = append(images, image{log, machine})
		}
		take()
		log.wrote = take
		try := func(i image) *replica { return &replica{name: "b", log: i.log, machine: i.machine} }
		must(t, refound(try(image{log, machine})))
		log.wrote = nil
		if len(images) < 2 {
			t.Fatalf("%d writes", len(images)-1)
		}
		for at, i := range images {
			must(t, refound(try(i)))
			g, err := Open(Config{Group: 1, ServerID: "b", Address: "b", Log: i.log, Machine: i.machine})
			must(t, err)
			must(t, g.Leadership.AwaitLeadership(timeout(t)))
			if got, want := i.machine.all(), b.machine.all(); !slices.Equal(got, want) || i.machine.order != nil {
				t.Errorf("after write %d: %q, %v; want %q", at, got, i.machine.order, want)
			}
			closeGroup(t, g)
		}
	})
}

func TestForceNewGroupErrors(t *testing.T) {
	entry := func(index uint64) [][]byte {
		return [][]byte{appendLogEntry(nil, &raft.Log{Index: index, Term: 1, Type: raft.LogNoop})}
	}
	for _, test := range []struct {
		name string
		log  func(*memoryLog) error
		want error
	}{
		{"a state that is not whole", func(l *memoryLog) error {
			return (&snapshotStore{log: l, servers: &latestConfiguration{}}).put(
				&storedSnapshot{Meta: raft.SnapshotMeta{Index: 5, Term: 1}, Data: encodeSnapshotData(5, nil)})
		}, ErrNotRestored},
		{"a log that begins too late", func(l *memoryLog) error { return l.Append(5, entry(5)) }, ErrLogLost},
	} {
		log := newMemoryLog()
		must(t, test.log(log))
		if err := refound(&replica{name: "b", log: log, machine: &ledger{}}); !errors.Is(err, test.want) {
			t.Errorf("%s: %v", test.name, err)
		}
	}
	log := newMemoryLog()
	must(t, log.Append(1, entry(1)))
	if err := ForceNewGroup(Config{ServerID: "b", Address: "b", Log: log, Machine: &ledger{}}, 1); err == nil {
		t.Error("a history began where the log has an entry")
	}
}

// A replica is complete only up to its newest committed entry. The group may have continued without its later ones.
func TestInspectReplica(t *testing.T) {
	log, machine := newMemoryLog(), &ledger{applied: 2, term: 1}
	at := time.Date(2026, 12, 1, 6, 0, 0, 0, time.UTC)
	for index := range uint64(4) {
		entry := raft.Log{Index: index + 1, Term: 1 + index/3, Type: raft.LogNoop, AppendedAt: at.Add(time.Duration(index) * time.Minute)}
		must(t, log.Append(entry.Index, [][]byte{appendLogEntry(nil, &entry)}))
	}
	check := func(minutes int) {
		t.Helper()
		want := ReplicaInfo{Term: 2, Last: 4, CommittedAt: at.Add(time.Duration(minutes) * time.Minute), Complete: true}
		if got, err := InspectReplica(log, machine); err != nil || !got.CommittedAt.Equal(want.CommittedAt) || got.Last != want.Last || got.Term != want.Term || !got.Complete {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
	}
	check(1)
	must(t, log.SetStable(stableCommittedKey, binary.LittleEndian.AppendUint64(nil, 3)))
	check(2)
}
