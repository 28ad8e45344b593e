package cluster_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// gatedDisk blocks the installation of the first snapshot file of a shard.
type gatedDisk struct {
	storage.FS
	shard         placement.ShardID // the default is 1
	once          sync.Once
	arrived, open chan struct{}
}

func (d *gatedDisk) Rename(from, to string) error {
	if strings.Contains(to, fmt.Sprint("shard-", max(d.shard, 1))) && strings.Contains(to, "part-") {
		d.once.Do(func() {
			close(d.arrived)
			<-d.open
		})
	}
	return d.FS.Rename(from, to)
}

// A shard is transferred only once, even if the writes during the transfer far exceed the normal log retention.
func TestACopyIsNotOutrunByWriters(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		small := func(c *cluster.Config) {
			c.RaftLimits = consensus.Limits{SnapshotEntries: 20, TrailingEntries: 5}
			c.Shards, c.Voters = 1, 3
		}
		nodes := StartCluster(t, 2, small)
		Populate(t, nodes[0], 60)
		disk := &gatedDisk{FS: storage.NewMemFS(), arrived: make(chan struct{}), open: make(chan struct{})}
		config := NetworkConfig(t, t.TempDir(), "n3", small, func(c *cluster.Config) { c.FS = disk })
		counted := &SnapshotLog{}
		config.Logger = slog.New(counted)
		joined := Join(t, nodes[0], config)
		select {
		case <-disk.arrived:
		case <-time.After(30 * time.Second):
			t.Fatal("no state is sent")
		}
		term := replicaOf(nodes[0], 1).Group().Term()
		leader, _ := Leading(t, nodes)
		before := leader.Table().Shards()[1].Local().Group().LastIndex()
		for i := range 300 {
			subject := record.Subject(fmt.Sprint("s", i%60))
			Update(t, leader, subject, record.RequestID{}, Put(subject, fmt.Sprint("name", i%60), "leeds"))
		}
		written := leader.Table().Shards()[1].Local().Group().LastIndex() - before
		close(disk.open)
		leaders := 0 // each new leader may send another snapshot
		Until(t, "it votes", func() bool {
			leaders = 1 + int(replicaOf(nodes[0], 1).Group().Term()-term)
			r := replicaOf(joined, 1)
			return r != nil && r.Votes()
		})
		Settle(t, nodes[0])
		CheckAllPatients(t, []*cluster.Node{joined}, 60)
		if counted.Count() < 1 || counted.Count() > leaders || written < 300 {
			t.Errorf("the state came %d times from %d leaders while %d entries were written", counted.Count(), leaders, written)
		}
		Until(t, "the log is compacted", func() bool {
			first, last, err := leader.Host().Store.Log(1).Bounds()
			return err == nil && last-first <= 100
		})
	})
}

// A re-added replica is not promoted on the basis of its predecessor's progress.
func TestAReplicaThatComesBackIsEmpty(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		disk := &gatedDisk{FS: storage.NewMemFS(), arrived: make(chan struct{}), open: make(chan struct{})}
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			c.RaftLimits = consensus.Limits{SnapshotEntries: 20, TrailingEntries: 5}
			c.Shards = 1
			if c.NodeID == "n3" {
				c.FS = disk
			}
		})
		t.Cleanup(sync.OnceFunc(func() { close(disk.open) })) // before the nodes are closed
		Populate(t, nodes[0], 2*shard.CaughtUpBy)             // too many for an empty replica to count as caught up
		Settle(t, nodes[0])
		Until(t, "n1 leads", func() bool { // the planner may be handing over just now
			return nodes[0].TransferLeader(t.Context(), 1, "n1") == nil
		})
		if _, err := nodes[0].MoveReplica(t.Context(), 1, "n3", ""); err != nil {
			t.Fatal(err)
		}
		select {
		case <-disk.arrived:
		case <-time.After(30 * time.Second):
			t.Fatal("no state is sent")
		}
		leader, _ := Leading(t, nodes)
		raw, err := leader.Control().HandleRPC(t.Context(), rpc.CallGroups, nil)
		var text struct{ Leads []placement.Group }
		if err = errors.Join(err, json.Unmarshal(raw, &text)); err != nil || len(text.Leads) == 0 {
			t.Fatalf("%s, %v", raw, err)
		}
		for _, g := range text.Leads {
			if g.Shard == 1 && slices.ContainsFunc(g.CaughtUp, func(s placement.Server) bool { return s.Node == "n3" }) {
				t.Error("it is to vote, and has nothing")
			}
		}
	})
}
