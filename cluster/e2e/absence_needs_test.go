package e2e

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/lab/diskfault"
)

// These tests use the fixture of absence_test.go.

// A node that has been removed can never return, so the log that it has missed only takes space. Its shards may wait
// days for their turn in the repair.
func TestNoLogIsKeptForARemovedNode(t *testing.T) {
	for name, removed := range map[string]bool{"guard: it is away": false, "it is removed": true} {
		RunSimulated(t, name, func(t *testing.T) {
			a := startAbsence(t)
			CloseNode(t, a.nodes[2])
			if removed {
				Until(t, "n3 is removed", func() bool { return a.nodes[0].Control().Operator.RemoveNode(t.Context(), "n3", true) == nil })
			}
			a.write(70)
			Pause(t, 20*time.Second)
			if entries := a.logEntries(0); (entries < 70) != removed {
				t.Errorf("%d entries are kept", entries)
			}
		})
	}
}

// The decision to give up the log ends with the absence, even if the shard gets no further writes.
func TestTheNoteOnAGivenUpLogEndsWithTheAbsence(t *testing.T) {
	for name, writes := range map[string]int{"guard: a busy shard": 30, "a quiet shard": 0} {
		RunSimulated(t, name, func(t *testing.T) {
			a := startAbsence(t)
			CloseNode(t, a.nodes[2])
			a.write(70)
			NoError(t, a.disks[0].Set(diskfault.Faults{AvailableBytes: new(uint64(3 << 19))}))
			Until(t, "the log is given up", func() bool { return a.logEntries(0) < 40 })
			NoError(t, a.disks[0].Set(diskfault.Faults{}))
			a.resume(2)
			Until(t, "the member has caught up", func() bool { return a.replica(2).Visible.Load() >= a.replica(0).Visible.Load() })
			a.write(writes)
			Pause(t, time.Minute)
			status, err := a.nodes[1].Status(t.Context())
			NoError(t, err)
			if slices.ContainsFunc(status.Problems, func(p placement.Problem) bool { return strings.Contains(p.Text, "given up log") }) {
				t.Errorf("a minute after the member has caught up:\n%s", status.Text())
			}
		})
	}
}

// A member's own opinion says nothing: it lacks few entries, and has not been told of them.
func TestTheLogIsKeptForAMemberWithAFullDisk(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a := startAbsence(t)
		PinLeader(t, a.nodes, 1, "n1")
		NoError(t, a.disks[2].Set(diskfault.Faults{AvailableBytes: new(uint64(0))}))
		Until(t, "n3 is full", a.nodes[2].Host().Disk.IsReadOnly)
		a.write(70)
		Pause(t, 20*time.Second)
		if entries := a.logEntries(1); entries < 70 {
			t.Errorf("a follower keeps only %d entries", entries)
		}

		// Until it hears from its leader, a replica that has restarted does not know what is visible.
		CloseNode(t, a.nodes[1])
		old := a.nodes[1].Config()
		config := NetworkConfig(t, filepath.Dir(old.Dir), old.NodeID, a.configure)
		config.Network.Join = []string{a.nodes[2].Control().Connections.Gossip.Address()}
		dial, leader := config.Network.Dial, a.nodes[0].Config().Network.PeerAddress
		config.Network.PeerAddress = "127.0.0.1:1" // the leader cannot dial it either
		config.Network.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			if address == leader {
				return nil, net.ErrClosed
			}
			return dial(ctx, address)
		}
		restarted, err := cluster.Start(t.Context(), config)
		NoError(t, err)
		defer CloseNode(t, restarted)
		a.nodes[1] = restarted
		Pause(t, 10*time.Second)
		if entries := a.logEntries(1); entries < 70 {
			t.Errorf("after a restart, a follower keeps only %d entries", entries)
		}
		NoError(t, a.disks[2].Set(diskfault.Faults{}))
	})
}

func TestCollectionWaitsOnlyWhileTheLogReachesAMember(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a := startAbsence(t)
		NoError(t, a.nodes[0].Control().Centres.ChangeCentres(t.Context(), placement.Intent{Verb: "maintenance", Window: time.Hour}))
		PinLeader(t, a.nodes, 1, "n1")
		CloseNode(t, a.nodes[2])
		left := a.replica(0).Visible.Load()
		expectNote := func(want bool) {
			t.Helper()
			status, err := a.nodes[0].Status(t.Context())
			NoError(t, err)
			// The control group's collection may wait too.
			isWait := func(p placement.Problem) bool {
				return slices.Contains(p.Shards, 1) && strings.Contains(p.Text, "garbage collection has waited")
			}
			if slices.ContainsFunc(status.Problems, isWait) != want {
				t.Errorf("collection should wait: %v\n%s", want, status.Text())
			}
		}
		a.write(20)
		Pause(t, 150*time.Second)
		if floor := a.replica(0).State.Floor(); floor > left {
			t.Fatalf("the floor %d has passed a member at %d that the log reaches", floor, left)
		}
		expectNote(true)

		a.write(2 * absenceRecords) // more than half of the shard
		for _, leader := range []int{0, 1} {
			// The second leader has restarted, so only the control group knows that the member has been passed.
			written := a.replica(0).Visible.Load()
			Pause(t, 100*time.Second)
			if floor := a.replica(leader).State.Floor(); floor < written {
				t.Errorf("n%d collects only up to %d of %d", leader+1, floor, written)
			}
			expectNote(false)
			CloseNode(t, a.nodes[1])
			a.resume(1)
			PinLeader(t, a.nodes, 1, "n2")
			a.write(3)
		}

		// Once the member has returned, it counts again.
		a.resume(2)
		Until(t, "the member has caught up", func() bool { return a.replica(2).Visible.Load() >= a.replica(0).Visible.Load() })
		Pause(t, 30*time.Second)
		CloseNode(t, a.nodes[2])
		left = a.replica(0).Visible.Load()
		a.write(3)
		Pause(t, 150*time.Second)
		if floor := a.replica(0).State.Floor(); floor > left {
			t.Errorf("the floor %d has passed a member at %d that had returned", floor, left)
		}
	})
}
