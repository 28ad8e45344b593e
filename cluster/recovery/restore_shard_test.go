package recovery_test

import (
	"slices"
	"strings"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/storage/record"
)

// The node with a shard's only replica is lost. The shard is restored on a node that never held it, and the other
// shards keep the writes made after the backup.
func TestRestoreShard(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 40
		location := t.TempDir()
		nodes := StartCluster(t, 3, CompactOften, FastBackups, func(c *cluster.Config) { c.Voters = 1 })
		Populate(t, nodes[0], people)
		Settle(t, nodes[0])
		TakeBackup(t, nodes[0], backup.Job{Archive: location})
		placed := nodes[0].Control().Directory.Load().Placement
		voter := func(id base.ShardID) *cluster.Node {
			replicas := placed.ReplicasOf(placement.ShardID(id))
			of := replicas[slices.IndexFunc(replicas, func(r placement.Replica) bool { return r.Role == placement.Voter })]
			return nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Identity().Node == of.Server.Node })]
		}
		id := base.ShardID(1)
		for voter(id) == voter(0) {
			id++
		}
		lost, witness := voter(id), voter(0)
		host := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n != lost && n != witness })]
		var gone []base.ShardID
		for other := range base.ShardID(len(witness.Table().Shards())) {
			if voter(other) == lost {
				gone = append(gone, other)
			}
		}
		later := record.Subject("later")
		for slices.Contains(gone, witness.Shard(later)) {
			later += "+"
		}
		Update(t, witness, later, record.RequestID{}, Put(later, "kept", "york"))

		a := OpenArchive(t, location, nil)
		moment := RestoreOptionsFor(t, a, archive.Choice{}).Moment
		restore := func(id base.ShardID, m archive.Moment, refusal string) {
			t.Helper()
			err := recovery.RestoreShard(t.Context(), recovery.ShardRestoreOptions{Archive: a, Moment: m, Shard: id, Dir: host.Config().Dir})
			if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
				t.Fatalf("shard %d: %v, want %q", id, err, refusal)
			}
		}
		CloseNode(t, host)
		restore(id, moment, "has not lost its majority")
		host = MustResume(t, host, witness)
		_ = lost.Close()
		Until(t, "the node is removed", func() bool { return witness.RemoveNode(t.Context(), lost.Identity().Node, true) == nil })
		Until(t, "the host has heard of it", func() bool {
			of, _ := host.Control().Directory.Load().Node(lost.Identity().Node)
			return of.State == placement.Removed
		})
		CloseNode(t, host)
		foreign := moment
		foreign.Backup.Cluster = "1"
		restore(id, foreign, "belongs to another")
		restore(0, moment, "the control group")
		restore(9, moment, "has no shard 9")
		for _, id := range append(gone, id) { // one of them twice, as after a crash
			restore(id, moment, "")
		}

		host = MustResume(t, host, witness)
		AwaitReady(t, host)
		Settle(t, witness)
		CheckAllPatients(t, []*cluster.Node{witness, host}, people)
		if body, _ := Get(t, host, later, base.Freshness{}); body != "kept|york" {
			t.Errorf("another shard has %q", body)
		}
		Populate(t, witness, 2*people)
		CheckIntegrity(t, host)
	})
}
