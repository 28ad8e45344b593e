package cluster

import (
	"slices"
	"strings"
	"testing"

	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// The node with a shard's only replica is lost. The shard is restored on a node that never held it, and the other
// shards keep the writes made after the backup.
func TestRestoreShard(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const people = 40
		location := t.TempDir()
		nodes := startCluster(t, 3, compactOften, fastBackups, func(c *Config) { c.Voters = 1 })
		populate(t, nodes[0], people)
		settle(t, nodes[0])
		takeBackup(t, nodes[0], backup.Job{Archive: location})
		placed := nodes[0].Directory.Load().Placement
		voter := func(id ShardID) *Node {
			replicas := placed.ReplicasOf(placement.ShardID(id))
			of := replicas[slices.IndexFunc(replicas, func(r placement.Replica) bool { return r.Role == placement.Voter })]
			return nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n.identity.Node == of.Server.Node })]
		}
		id := ShardID(1)
		for voter(id) == voter(0) {
			id++
		}
		lost, witness := voter(id), voter(0)
		host := nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n != lost && n != witness })]
		var gone []ShardID
		for other := range ShardID(len(witness.Shards())) {
			if voter(other) == lost {
				gone = append(gone, other)
			}
		}
		later := record.Subject("later")
		for slices.Contains(gone, witness.Shard(later)) {
			later += "+"
		}
		decide(t, witness, later, record.RequestID{}, put(later, "kept", "york"))

		a := openArchive(t, location, nil)
		moment := restorationOf(t, a, archive.Choice{}).Moment
		restore := func(id ShardID, m archive.Moment, refusal string) {
			t.Helper()
			err := RestoreShard(t.Context(), ShardRestoreOptions{Archive: a, Moment: m, Shard: id, Dir: host.config.Dir})
			if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
				t.Fatalf("shard %d: %v, want %q", id, err, refusal)
			}
		}
		closeNode(t, host)
		restore(id, moment, "has not lost its majority")
		host = mustResume(t, host, witness)
		_ = lost.Close()
		until(t, "the node is removed", func() bool { return witness.RemoveNode(t.Context(), lost.identity.Node, true) == nil })
		until(t, "the host has heard of it", func() bool {
			of, _ := host.Directory.Load().Node(lost.identity.Node)
			return of.State == placement.Removed
		})
		closeNode(t, host)
		strange := moment
		strange.Backup.Cluster = "1"
		restore(id, strange, "belongs to another")
		restore(0, moment, "the control group")
		restore(9, moment, "has no shard 9")
		for _, id := range append(gone, id) { // one of them twice, as after a crash
			restore(id, moment, "")
		}

		host = mustResume(t, host, witness)
		ready(t, host)
		settle(t, witness)
		checkAllPatients(t, []*Node{witness, host}, people)
		if body, _ := get(t, host, later, Freshness{}); body != "kept|york" {
			t.Errorf("another shard has %q", body)
		}
		populate(t, witness, 2*people)
		noFindings(t, host)
	})
}
