package consensus

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// image is a replica's disk as it would be after a power loss.
type image struct {
	log     *memoryLog
	machine *ledger
}

// overshoot makes c restore a state that is ahead of the leader's snapshot. It returns a crash image of c after each
// write.
func overshoot(n *network) (images []image, last uint64) {
	t := n.t
	leader, c := n.lead("a"), n.nodes["c"]
	n.setCut("c", true)
	for i := range 12 { // more than the trailing entries, so c needs a snapshot
		propose(t, leader.group, fmt.Sprint("missed", i))
	}
	must(t, leader.group.Compactor.Snapshot())
	for i := range 3 { // advance the state past the snapshot
		last = propose(t, leader.group, fmt.Sprint("since", i)).Index
	}
	take := func() {
		log, machine := crashTogether(c.log, c.machine)
		machine.pull = nil
		images = append(images, image{log, machine})
	}
	c.machine.pull, c.machine.restored = leader.machine.byNow, take
	c.log.mu.Lock()
	c.log.wrote = take
	c.log.mu.Unlock()
	n.setCut("c", false)
	n.settle()
	propose(t, n.leader().group, "after")
	n.settle()
	c.close() // nothing writes to images any more
	return images, last
}

// openAlone opens a replica with no reachable peers.
func openAlone(t *testing.T, i image) (*Group, error) {
	_, transport := raft.NewInmemTransport("c")
	return Open(Config{Group: 1, ServerID: "c", Address: "c", Log: i.log, Machine: i.machine, Transport: transport})
}

// overshootRun opens every image. It returns how many had the state ahead of the log, and any failure.
func overshootRun(t *testing.T, spoil func(*image)) (ahead int, found error) {
	n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
	images, _ := overshoot(n)
	for _, i := range images {
		if _, end, _ := i.log.Bounds(); i.machine.applied > end {
			ahead++
		}
		spoil(&i)
		g, err := openAlone(t, i)
		if err != nil {
			found = errors.Join(found, err)
			continue
		}
		closeGroup(t, g)
	}
	n.nodes["c"].start() // for network.close
	n.close()
	return ahead, found
}

// The replica restarts after a power loss at any point while restoring a state that is ahead of its log.
func TestCrashAfterARestoreThatOvershot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead, err := overshootRun(t, func(*image) {})
		if err != nil {
			t.Error(err)
		}
		if ahead < 2 { // before and after the marker is completed
			t.Errorf("%d crashes with the state ahead of the log", ahead)
		}
	})
}

// TestCrashAfterARestoreNeedsTheNote shows that the test above can fail.
func TestCrashAfterARestoreNeedsTheNote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := overshootRun(t, func(i *image) { must(t, i.log.SetStable(stableRestoredKey, nil)) })
		if !errors.Is(err, ErrLogLost) {
			t.Errorf("without a note: %v", err)
		}
	})
}

// After a crash between Restore and the update of its marker, the replica rejoins and has every line exactly once.
func TestAReplicaThatOvershotGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
		defer n.close()
		images, _ := overshoot(n)
		c := n.nodes["c"]
		for _, i := range images {
			if _, end, _ := i.log.Bounds(); i.machine.applied > end {
				c.log, c.machine = i.log, i.machine // the earliest, with the marker at "began"
				break
			}
		}
		c.start()
		propose(t, n.leader().group, "and on")
		n.settle()
		if got, want := c.machine.all(), n.leader().machine.all(); !slices.Equal(got, want) || c.machine.order != nil {
			t.Errorf("c has %q, %v; the leader %q", got, c.machine.order, want)
		}
	})
}

// Once the log has caught up, the restore marker is gone and a short log is an error again.
func TestALogLostAfterARestoreIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
		images, restored := overshoot(n)
		now := image{n.nodes["c"].log.crash(), n.nodes["c"].machine}
		if now.machine.applied <= restored {
			t.Fatalf("c has applied %d, restored %d", now.machine.applied, restored)
		}
		_, end, _ := now.log.Bounds()
		must(t, now.log.DeleteRange(restored, end))
		now.machine.applied = restored // the flushed position
		if _, err := openAlone(t, now); !errors.Is(err, ErrLogLost) {
			t.Errorf("the log ends before the state: %v", err)
		}
		if note, _ := images[len(images)-1].log.Stable(stableRestoredKey); len(note) != 0 {
			t.Errorf("the note is still there: %v", note)
		}
		n.nodes["c"].start()
		n.close()
	})
}

// After a failed restore, progress comes from the log, so a short log indicates data loss.
func TestAFailedRestoreLeavesNoNote(t *testing.T) {
	log, machine := newMemoryLog(), &ledger{alone: true}
	feed := &fsmAdapter{machine: machine, note: &restoreMarker{log: log}, through: func(uint64) {}}
	if err := feed.restore(encodeSnapshotData(10, []byte{0, 10})); err == nil {
		t.Fatal("restored from nobody")
	}
	if note, _ := log.Stable(stableRestoredKey); len(note) != 0 {
		t.Errorf("a note %v of a restore that failed", note)
	}
	broken := errors.New("disk full")
	feed.note.log = failingStable{log, broken}
	feed.fail = func(error) {}
	if err := feed.restore(encodeSnapshotData(10, []byte{0, 10})); !errors.Is(err, ErrFailed) || !errors.Is(err, broken) {
		t.Errorf("a note that cannot be written: %v", err)
	}
}

// A failed restore preserves the marker of an earlier one that left the state ahead of the log.
func TestAFailedRestoreKeepsAnEarlierNote(t *testing.T) {
	log, machine := newMemoryLog(), &ledger{pull: (&ledger{applied: 20}).byNow}
	feed := &fsmAdapter{machine: machine, note: &restoreMarker{log: log}, through: func(uint64) {}}
	must(t, feed.restore(encodeSnapshotData(10, []byte{0, 10})))
	machine.setAlone(true)
	if err := feed.restore(encodeSnapshotData(30, []byte{0, 30})); !errors.Is(err, ErrNotRestored) {
		t.Fatal(err)
	}
	must(t, log.Append(1, [][]byte{appendLogEntry(nil, &raft.Log{Index: 1, Term: 1, Type: raft.LogNoop})}))
	g, err := openAlone(t, image{log, machine})
	must(t, err)
	closeGroup(t, g)
}

// failingStable is a Log that cannot keep values.
type failingStable struct {
	Log
	err error
}

func (f failingStable) SetStable(string, []byte) error { return f.err }

// A replica that cannot restore one leader's snapshot accepts an older one from the next leader.
func TestAfterAFailedRestoreAnOlderSnapshotWillDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
		defer n.close()
		leader, c := n.lead("a"), n.nodes["c"]
		n.setCut("c", true)
		for i := range 12 {
			propose(t, leader.group, fmt.Sprint("missed", i))
		}
		n.settle()
		must(t, n.nodes["b"].group.Compactor.Snapshot())
		for i := range 6 {
			propose(t, leader.group, fmt.Sprint("missed too", i))
		}
		must(t, leader.group.Compactor.Snapshot())
		c.machine.setAlone(true)
		n.setCut("c", false)
		<-time.After(5 * time.Second)
		if has := len(c.machine.all()); has > 0 {
			t.Fatalf("c has %d lines from nobody", has)
		}
		n.lead("b")
		c.machine.setAlone(false)
		propose(t, n.leader().group, "and on")
		n.settle()
		if got, want := c.machine.all(), n.leader().machine.all(); !slices.Equal(got, want) {
			t.Errorf("c has %d lines, the leader %d", len(got), len(want))
		}
	})
}

// A new replica restarts after its only snapshot was withdrawn, as when a node stops during a transfer.
func TestAReplicaStartsAgainAfterAFailedRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
		defer n.close()
		leader, c := n.lead("a"), n.nodes["c"]
		n.setCut("c", true)
		for i := range 12 {
			propose(t, leader.group, fmt.Sprint("missed", i))
		}
		must(t, leader.group.Compactor.Snapshot())
		c.machine.setAlone(true)
		n.setCut("c", false)
		<-time.After(5 * time.Second)
		c.crash()
		c.machine.setAlone(false)
		c.until(leader)
	})
}

// A machine whose restore fails halfway may complete it when it is opened again, with a state that is ahead of the log.
func TestARestoreThatIsCompletedByARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{TrailingEntries: 2}, "a", "b", "c")
		defer n.close()
		images, _ := overshoot(n)
		n.nodes["c"].start() // for network.close
		at := slices.IndexFunc(images, func(i image) bool {
			pending, err := RestorePending(i.log, i.machine)
			return pending && err == nil
		})
		interrupted := images[at]
		interrupted.machine.halfway = true
		if _, err := openAlone(t, interrupted); !errors.Is(err, ErrFailed) || errors.Is(err, ErrNotRestored) {
			t.Fatalf("a restore that fails halfway: %v", err)
		}
		interrupted.machine = images[len(images)-1].machine
		g, err := openAlone(t, interrupted)
		must(t, err)
		closeGroup(t, g)
	})
}
