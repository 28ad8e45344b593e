package cluster_test

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

// retainedEntries is the limit for retention in these tests, and copyWrites how much is written during a copy.
const retainedEntries, copyWrites = 40, 5 * retainedEntries

// heldCopy is a cluster in which n3 has begun to receive shard 1 from n1 and n2, and waits for its disk.
type heldCopy struct {
	nodes     []*cluster.Node
	receiver  *cluster.Node
	disks     []*labdisk.Disk
	release   func()
	snapshots *SnapshotLog

	mu    sync.Mutex
	conns []net.Conn // those that n1 and n2 have dialled
}

func startHeldCopy(t *testing.T) *heldCopy {
	c := &heldCopy{snapshots: &SnapshotLog{}}
	small := func(config *cluster.Config) {
		config.RaftLimits = consensus.Limits{SnapshotEntries: 20, TrailingEntries: 5, RetainedEntries: retainedEntries}
		config.Shards, config.Voters, config.DiskFloorBytes = 1, 3, 1<<20
	}
	c.nodes = StartCluster(t, 2, small, func(config *cluster.Config) {
		disk := labdisk.New(storage.OSFS(), nil)
		config.FS, c.disks = disk.FS, append(c.disks, disk)
		WrapDialled(config, func(conn net.Conn, _ string) net.Conn {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.conns = append(c.conns, conn)
			return conn
		})
	})
	Populate(t, c.nodes[0], 60)
	gate := &gatedDisk{FS: storage.NewMemFS(), arrived: make(chan struct{}), open: make(chan struct{})}
	config := NetworkConfig(t, t.TempDir(), "n3", small)
	config.FS, config.Logger = gate, slog.New(c.snapshots)
	c.receiver = Join(t, c.nodes[0], config)
	c.release = sync.OnceFunc(func() { close(gate.open) })
	t.Cleanup(c.release) // before the nodes are closed
	select {
	case <-gate.arrived:
	case <-time.After(HangTimeout):
		t.Fatal("no snapshot is sent")
	}
	return c
}

// write writes several times the limit for retention, and gives n1 and n2 time to compact their logs.
func (c *heldCopy) write(t *testing.T) {
	for i := range copyWrites {
		subject := record.Subject(fmt.Sprint("s", i%60))
		Update(t, c.nodes[0], subject, record.RequestID{}, Put(subject, fmt.Sprint("name", i%60), "leeds"))
	}
	Pause(t, time.Second)
}

// snapshotIndexes returns the index of the raft snapshots of n1 and n2.
func (c *heldCopy) snapshotIndexes() (indexes []uint64) {
	for _, n := range c.nodes {
		indexes = append(indexes, replicaOf(n, 1).Group().Stats().SnapshotIndex)
	}
	return indexes
}

// longestLog returns the number of entries in the longer log of n1 and n2.
func (c *heldCopy) longestLog() (entries uint64) {
	for _, n := range c.nodes {
		s := replicaOf(n, 1).Group().Stats()
		entries = max(entries, s.LastIndex-s.FirstIndex+1)
	}
	return entries
}

// status returns the status of the copy of shard 1 as n1 sees it, and the whole text.
func (c *heldCopy) status(t *testing.T) (placement.Copy, string) {
	status, err := c.nodes[0].Status(t.Context())
	NoError(t, err)
	if i := slices.IndexFunc(status.Copies, func(c placement.Copy) bool { return c.Shard == 1 }); i >= 0 {
		return status.Copies[i], status.Text()
	}
	return placement.Copy{}, status.Text()
}

// finish lets the copy continue until the replica votes, and returns the number of snapshots that it needed.
func (c *heldCopy) finish(t *testing.T) int {
	c.release()
	Until(t, "the new replica votes", func() bool {
		r := replicaOf(c.receiver, 1)
		return r != nil && r.Group() != nil && r.Votes()
	})
	Settle(t, c.nodes[0])
	CheckAllPatients(t, []*cluster.Node{c.receiver}, 60)
	Until(t, "the log is released without further writes", func() bool { return c.longestLog() < 2*retainedEntries })
	if left, text := c.status(t); left.Phase != "" {
		t.Errorf("the finished copy is still shown:\n%s", text)
	}
	return c.snapshots.Count()
}

// A replica needs one snapshot, although its shard receives several times the limit for retention meanwhile.
func TestACopyNeedsOneSnapshot(t *testing.T) {
	for name, meanwhile := range map[string]func(*testing.T, *heldCopy){
		"undisturbed": func(t *testing.T, c *heldCopy) {
			got, text := c.status(t)
			if got.Node != "n3" || got.Phase != placement.CopyReceiving || got.BytesTotal == 0 || !strings.Contains(text, "COPY OF") {
				t.Errorf("the status has %+v:\n%s", got, text)
			}
		},
		"the leader changes": func(t *testing.T, c *heldCopy) {
			leader, _ := Leading(t, c.nodes)
			other := c.nodes[1-slices.Index(c.nodes, leader)]
			NoError(t, leader.TransferLeader(t.Context(), 1, other.Identity().Node))
			c.write(t)
		},
		"the leader's connections break": func(t *testing.T, c *heldCopy) {
			c.mu.Lock()
			conns := slices.Clone(c.conns)
			c.mu.Unlock()
			for _, conn := range conns {
				_ = conn.Close()
			}
			Pause(t, 5*time.Second) // raft offers a snapshot again
		},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			if name != "the leader changes" {
				testenv.SkipIfShort(t)
			}
			c := startHeldCopy(t)
			before := c.snapshotIndexes()
			c.write(t)
			meanwhile(t, c)
			if after := c.snapshotIndexes(); !slices.Equal(after, before) {
				t.Errorf("a leader could offer a snapshot that is newer than the copy: %v, and before %v", after, before)
			}
			if snapshots := c.finish(t); snapshots != 1 {
				t.Errorf("the replica needed %d snapshots", snapshots)
			}
		})
	}
}

// A poll that was sent during a transfer may end after it. The replica still lacks the writes since then, so it must not
// count as current, which would release the log that has them.
func TestAnOldPollDoesNotEndACopy(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startHeldCopy(t)
		before := replicaOf(c.nodes[0], 1).Visible.Load()
		c.write(t)
		c.finish(t)
		r, asked := replicaOf(c.receiver, 1), time.Now().Add(time.Hour)
		if shard.CatchesUpAt(r, before, asked) {
			t.Error("an index from before the writes made the replica current")
		}
		if !shard.CatchesUpAt(r, r.Visible.Load(), asked) {
			t.Error("the newest index did not make the replica current")
		}
	})
}

// A poll may also end during the transfer. What it found out about the old state does not hold for the new one.
func TestASnapshotLeavesAReplicaStale(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startHeldCopy(t)
		c.write(t)
		r := replicaOf(c.receiver, 1)
		shard.MarkFresh(r, time.Now())
		c.snapshots.Installed = func() {
			if r.IsCurrent() {
				t.Error("the replica is current before it has the writes since the snapshot")
			}
		}
		if snapshots := c.finish(t); snapshots != 1 {
			t.Errorf("the copy needed %d snapshots", snapshots)
		}
	})
}

// When disks run short, the log that a copy holds is deleted while the nodes still accept writes.
func TestACopyGivesWayToWrites(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startHeldCopy(t)
		c.write(t)
		if entries := c.longestLog(); entries < copyWrites {
			t.Fatalf("%d entries are retained", entries)
		}
		for _, disk := range c.disks {
			NoError(t, disk.Set(diskfault.Faults{AvailableBytes: new(uint64(3 << 19))}))
		}
		Until(t, "the log is released", func() bool { return c.longestLog() < retainedEntries })
		c.write(t)
		if entries := c.longestLog(); entries > 2*retainedEntries {
			t.Errorf("%d entries are retained on a disk without room", entries)
		}
		c.finish(t)
	})
}

func TestAStalledCopyReleasesTheLog(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startHeldCopy(t)
		c.write(t)
		Pause(t, 5*time.Second)
		if entries := c.longestLog(); entries < copyWrites {
			t.Fatalf("%d entries are retained before the copy has stalled", entries)
		}
		shard.StallCopy(replicaOf(c.receiver, 1))
		Until(t, "the log is released", func() bool { return c.longestLog() < retainedEntries })
		if got, text := c.status(t); !got.Stalled {
			t.Errorf("the copy is not shown as stalled:\n%s", text)
		}
		c.finish(t)
	})
}
