package cluster_test

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/placement"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// useShardIDs records that the cluster has created and merged shards up to the given ID.
func useShardIDs(t *testing.T, n *cluster.Node, last placement.ShardID) {
	t.Helper()
	Until(t, "the placement is stored", func() bool { return n.Control().Directory.Load().Stored })
	key := record.Key{Subject: record.ControlPrefix + placement.PlacementKey, Table: record.Settings}
	Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		old, _, err := v.Get(key)
		if err != nil {
			return m, err
		}
		p, err := placement.DecodePlacement(old.Body)
		if err != nil {
			return m, err
		}
		p.Retired, p.Version = last, p.Version+1
		body, err := placement.EncodePlacement(p)
		m.Reads = []record.Read{{Key: key, Version: old.Version}}
		m.Writes = []record.Write{{Key: key, Version: old.Version + 1, Body: body}}
		return m, err
	})
}

// Shards with the highest IDs serve requests through leaders, followers and a node without replicas. They can be
// merged, copied to another node, backed up and restored, and their IDs are not reused.
func TestHighestShardIDs(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for _, leases := range []bool{false, true} {
		RunSimulated(t, fmt.Sprint("leases ", leases), func(t *testing.T) {
			const last = placement.MaxShardID
			changes := []func(*cluster.Config){NewMail().Configure, OneShard, func(c *cluster.Config) { c.ReadLeases = leases }}
			nodes := StartCluster(t, 3, changes...)
			nodes = append(nodes, StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", changes...)))
			useShardIDs(t, nodes[0], last-2)
			clients := beginTraffic(t, func() []*cluster.Node { return nodes })
			Split(t, nodes[0], 1)
			Split(t, nodes[0], last-1)
			clients.goOn()
			Merge(t, nodes[1], last-1, last)
			RetryUntilLeader(t, func() error { return nodes[0].AddNode(t.Context(), "n4") })
			Until(t, "the fourth node has a shard", func() bool { return len(LocalShards(nodes[3])) > 0 })
			clients.goOn()
			clients.verify()
			Settle(t, nodes[0])
			awaitMergeCleanup(t, nodes...)
			CompareAll(t, nodes[3])

			job := backup.Job{Archive: t.TempDir()}
			TakeBackup(t, nodes[0], job)
			options := RestoreOptionsFor(t, OpenArchive(t, job.Archive, nil), archive.Choice{})
			restored := RestoreStandalone(t, options, changes[0])
			AwaitReady(t, restored)
			nodes = []*cluster.Node{restored}
			clients.verify()
			CheckIntegrity(t, restored)
			if _, err := restored.SplitShard(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "never reused") {
				t.Errorf("a split after the last ID: %v", err)
			}
		})
	}
}

func TestWideShardIDsSurviveARestart(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OneShard)
		Populate(t, nodes[0], 20)
		useShardIDs(t, nodes[0], 1022)
		Split(t, nodes[0], 1)
		Split(t, nodes[0], 1023)
		Until(t, "n3 has the shard", func() bool { return len(LocalShards(nodes[2])) == 3 })
		restarted := Upgrade(t, nodes[2], nodes[0], OneShard) // reopens the shards
		AwaitReady(t, restarted)
		CheckAllPatients(t, []*cluster.Node{nodes[0], restarted}, 20)
		if got := fmt.Sprint(LocalShards(restarted)); got != "[1 1023 1024]" {
			t.Errorf("the shards are %s", got)
		}
	})
}

// The ordinal of an event from an absorbed shard includes that shard's ID.
func TestQueueKeysOfAbsorbedShardsSortInOrder(t *testing.T) {
	previous := ""
	for _, id := range []int{0, 1023, 2047, 2048, 4096, placement.MaxShardID} {
		key := jobs.QueueKeySuffix(jobapi.EventID{Index: 7, Ordinal: id << 21}, 0)
		if key <= previous || id <= 1023 && len(key) != 14 {
			t.Errorf("shard %d has the key %x, after %x", id, key, previous)
		}
		previous = key
	}
}

func TestPositionHoldsAllShardsWithTheHighestIDs(t *testing.T) {
	p := base.Position{}.With(base.LogPosition{Index: 1})
	for i := range base.ShardID(placement.MaxShards) {
		p = p.With(base.LogPosition{Shard: placement.MaxShardID - i, Generation: 1 << 16, Index: 1 << 50})
	}
	if parsed, err := base.ParsePosition(p.String()); err != nil || parsed.Of(base.MaxShardID).Index != 1<<50 {
		t.Error("the position was not preserved:", err)
	}
}
