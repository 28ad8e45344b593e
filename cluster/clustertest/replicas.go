package clustertest

import (
	"cmp"
	"errors"
	"slices"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/placement"
)

// LocalShards lists the data shards that a node holds.
func LocalShards(n *cluster.Node) (ids []base.ShardID) {
	for _, s := range n.Table().Shards()[1:] {
		if s.Local() != nil {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// CompareAll checks that every shard has at least three replicas, and that they are identical. It repeats a comparison
// that is incomplete because a shard has no leader or gossip reports a node as down, but never one that finds a
// difference.
func CompareAll(t testing.TB, n *cluster.Node) {
	t.Helper()
	Until(t, "gossip reports every replica as alive", func() bool { // a node not yet seen in gossip would be skipped
		for _, s := range n.Table().Shards() {
			if slices.ContainsFunc(n.Host().Places.Replicas(s.ID), func(r placement.Replica) bool { return !n.Host().Peers.Alive(r.Server) }) {
				return false
			}
		}
		return true
	})
	shards := map[placement.ShardID]control.Comparison{} // the last report of each
	RetryUntilLeader(t, func() (incomplete error) {
		clear(shards)
		err := n.CompareReplicas(t.Context(), func(c control.Comparison) {
			if len(c.Differ) > 0 {
				t.Errorf("shard %d at %d: %v", c.Shard, c.At, c.Differ)
			}
			if errors.Is(c.Err, base.ErrUnavailable) && c.At == 0 || errors.Is(c.Err, control.ErrUnreachable) {
				incomplete = base.ErrUnavailable
			}
			shards[c.Shard] = c
		})
		return cmp.Or(err, incomplete)
	})
	for _, c := range shards {
		if c.Err != nil || len(c.Replicas) < 3 {
			t.Errorf("shard %d at %d: %v, replicas %v", c.Shard, c.At, c.Err, c.Replicas)
		}
	}
	if len(shards) != len(n.Table().Shards()) {
		t.Errorf("compared %v", shards)
	}
}

// CheckIntegrity checks a node's stored data, and reports each finding as an error.
func CheckIntegrity(t testing.TB, n *cluster.Node) {
	t.Helper()
	if _, err := n.Check(t.Context(), cluster.CheckOptions{OnFinding: func(finding string) { t.Error(finding) }}); err != nil {
		t.Error(err)
	}
}
