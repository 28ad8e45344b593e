package clustertest

import (
	"context"
	"fmt"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/placement"
)

// Split splits shards and waits until the new ones are in the placement and have leaders.
func Split(t testing.TB, n *cluster.Node, ids ...placement.ShardID) {
	t.Helper()
	var splits []placement.Split
	for _, id := range ids {
		splits = append(splits, BeginSplit(t, n, id))
	}
	for _, planned := range splits {
		AwaitSplit(t, n, planned)
	}
}

// BeginSplit starts to split a shard.
func BeginSplit(t testing.TB, n *cluster.Node, id placement.ShardID) (planned placement.Split) {
	t.Helper()
	beginResize(t, n, func(now placement.Placement) (err error) {
		if current, begun := now.SplitOf(id); begun {
			planned = current
		} else if old, _ := now.Shard(id); planned.New == 0 || old.Generation == planned.Generation { // or else it is done already
			planned, err = n.SplitShard(t.Context(), id)
		}
		return err
	})
	return planned
}

// AwaitSplit waits until the new shard of a split has a leader.
func AwaitSplit(t testing.TB, n *cluster.Node, planned placement.Split) {
	t.Helper()
	defer func() {
		status, _ := n.Status(context.Background())
		if t.Failed() {
			t.Log(status.Text())
		}
	}()
	Until(t, fmt.Sprint("shard ", planned.Shard, " is split"), func() bool {
		created, known := n.Control().Directory.Load().Placement.Shard(planned.New)
		return known && !created.Unobserved()
	})
}

// Merge merges two shards and returns the survivor.
func Merge(t testing.TB, n *cluster.Node, a, b placement.ShardID) placement.ShardID {
	t.Helper()
	planned := BeginMerge(t, n, a, b)
	AwaitMerge(t, n, planned)
	return planned.Into
}

// BeginMerge starts to merge two shards.
func BeginMerge(t testing.TB, n *cluster.Node, a, b placement.ShardID) (planned placement.Merge) {
	t.Helper()
	beginResize(t, n, func(now placement.Placement) (err error) {
		if current, begun := now.MergeOf(a); begun {
			planned = current
		} else if _, exists := now.Shard(planned.Shard); planned.Into == 0 || exists { // or else it is done already
			planned, err = n.MergeShards(t.Context(), a, b)
		}
		return err
	})
	return planned
}

// AwaitMerge waits until the absorbed shard has left the placement.
func AwaitMerge(t testing.TB, n *cluster.Node, planned placement.Merge) {
	t.Helper()
	defer func() {
		status, _ := n.Status(context.Background())
		if t.Failed() {
			t.Log(status.Text())
		}
	}()
	Until(t, fmt.Sprint("shard ", planned.Shard, " is merged"), func() bool {
		e := n.Control().Directory.Load()
		_, known := e.Placement.Shard(planned.Shard)
		return e.Stored && !known
	})
}

// beginResize retries the start of a split or merge. An attempt that lost its leader may have succeeded, so each
// attempt receives the current placement to check first.
func beginResize(t testing.TB, n *cluster.Node, try func(now placement.Placement) error) {
	t.Helper()
	Until(t, "all nodes have registered their versions", func() bool { return hasRegistered(n) })
	RetryUntilLeader(t, func() error {
		if err := n.Table().AwaitControl(t.Context()); err != nil {
			return err
		}
		return try(n.Control().Directory.Load().Placement)
	})
}
