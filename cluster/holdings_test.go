package cluster_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	. "vertebra/cluster/clustertest"
	"vertebra/storage"
)

// A node with an incomplete snapshot starts while its peers are down, and finishes the transfer when they return.
func TestANodeStartsBeforeItsStateIsThere(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, CompactOften)
		const people = 60
		Populate(t, nodes[0], people)
		Settle(t, nodes[0])
		var ended error
		for _, n := range nodes {
			ended = errors.Join(ended, n.Close())
		}
		dir := nodes[2].Config().Dir
		for _, gone := range []string{storage.StateDir, "index", "sums"} {
			ended = errors.Join(ended, os.RemoveAll(filepath.Join(dir, gone)))
		}
		if ended != nil {
			t.Fatal(ended)
		}
		for _, i := range []int{2, 0, 1} {
			nodes[i] = restart(t, nodes[i], CompactOften, nodes[2:])
			if i == 2 && len(LocalShards(nodes[i])) == 0 {
				t.Error("it holds nothing")
			}
		}
		for _, n := range nodes {
			AwaitReady(t, n)
		}
		Until(t, "it has its state", func() bool { here, away := nodes[2].Table().Searchers(); return len(here) == 4 && len(away) == 0 })
		CheckAllPatients(t, nodes[2:], people)
		CompareAll(t, nodes[0])
	})
}
