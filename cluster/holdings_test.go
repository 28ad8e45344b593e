package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"vertebra/storage"
)

// A node with an incomplete snapshot starts while its peers are down, and finishes the transfer when they return.
func TestANodeStartsBeforeItsStateIsThere(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3, compactOften)
		const people = 60
		populate(t, nodes[0], people)
		settle(t, nodes[0])
		var ended error
		for _, n := range nodes {
			ended = errors.Join(ended, n.Close())
		}
		dir := nodes[2].config.Dir
		for _, gone := range []string{storage.StateDir, "index", "sums"} {
			ended = errors.Join(ended, os.RemoveAll(filepath.Join(dir, gone)))
		}
		if ended != nil {
			t.Fatal(ended)
		}
		for _, i := range []int{2, 0, 1} {
			nodes[i] = restart(t, nodes[i], compactOften, nodes[2:])
			if i == 2 && len(holds(nodes[i])) == 0 {
				t.Error("it holds nothing")
			}
		}
		for _, n := range nodes {
			ready(t, n)
		}
		until(t, "it has its state", func() bool { here, away := nodes[2].Searchers(); return len(here) == 4 && len(away) == 0 })
		checkAllPatients(t, nodes[2:], people)
		compareAll(t, nodes[0])
	})
}
