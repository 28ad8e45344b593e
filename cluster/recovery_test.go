package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
)

// loseTwo populates a three-node cluster, stops it, and returns the node whose directory survives.
func loseTwo(t *testing.T, people int) (last *Node, before datadir.Identity) {
	nodes := startCluster(t, 3, compactOften)
	populate(t, nodes[0], people)
	settle(t, nodes[0])
	// A write is acknowledged once two nodes have it, which may be the two that are lost.
	for _, other := range nodes[1:] {
		for i, s := range other.Shards() {
			has := s.Local.Load().Visible.Load()
			until(t, "the node that is left has all", func() bool { return nodes[0].Shards()[i].Local.Load().Visible.Load() >= has })
		}
	}
	var ended error
	for _, n := range nodes {
		ended = errors.Join(ended, n.Close())
	}
	if ended != nil {
		t.Fatal(ended)
	}
	return nodes[0], nodes[0].Identity()
}

// A surviving directory becomes a cluster that has every patient and that new nodes can join.
func TestRecover(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const people = 60
		last, before := loseTwo(t, people)
		dir := last.config.Dir
		remains, err := Inspect(dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		if len(remains.Shards) != 5 || len(remains.Others) != 2 || remains.Others[0].ID != "n2" {
			t.Errorf("it has %+v", remains)
		}
		for _, s := range remains.Shards {
			if s.Missing || s.Last == 0 || s.Term == 0 || s.CompleteTo.IsZero() {
				t.Errorf("of a shard it has %+v", s)
			}
		}
		if err := os.MkdirAll(filepath.Join(dir, "beside"), 0o700); err != nil {
			t.Fatal(err)
		}
		for range 2 { // a second recovery only starts another era
			if err := Recover(t.Context(), dir, nil, "beside"); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := os.Stat(datadir.BeforeRecovery(dir, 1)); err != nil {
			t.Errorf("no copy of before: %v", err)
		}
		if _, err := os.Stat(filepath.Join(dir, "beside")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("what belonged to the former identity is still in its place: %v", err)
		}
		config := last.config
		config.Network = networkConfig(t, t.TempDir(), "n1", compactOften).Network
		one := startNode(t, config)
		ready(t, one)
		if now := one.Identity(); now.Node != before.Node || now.Incarnation == before.Incarnation {
			t.Errorf("it was %s and is %s", before, now)
		}
		checkAllPatients(t, []*Node{one}, people)
		populate(t, one, people)
		nodes := []*Node{one}
		for _, id := range []string{"n2", "n3"} {
			nodes = append(nodes, join(t, one, networkConfig(t, t.TempDir(), id, compactOften)))
		}
		settle(t, one)
		until(t, "the new nodes have all shards", func() bool { return len(holds(nodes[1])) == 4 && len(holds(nodes[2])) == 4 })
		checkAllPatients(t, nodes, people)
		compareAll(t, one)
	})
}

// The lost nodes are marked as removed, so they cannot rejoin with their old data.
func TestRecoverRemovesTheLost(t *testing.T) {
	simulate(t, func(t *testing.T) {
		last, _ := loseTwo(t, 5)
		if err := Recover(t.Context(), last.config.Dir, nil); err != nil {
			t.Fatal(err)
		}
		config := last.config
		config.Network = nil
		alone := startNode(t, config)
		ready(t, alone)
		for _, id := range []string{"n2", "n3"} {
			if node, known := alone.Directory.Load().Node(id); !known || node.State != placement.Removed {
				t.Errorf("%s is %q", id, node.State)
			}
		}
	})
}

// No node starts on a half-recovered directory, and a second attempt completes the recovery.
func TestRecoverResumes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const people = 20
		last, _ := loseTwo(t, people)
		store, err := datadir.OpenStopped(last.config.Dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		remains, err := inspectStore(store)
		if err != nil {
			t.Fatal(err)
		}
		goal, err := datadir.BeginRecovery(store, last.config.Dir, remains.Identity, remains.nextEra())
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(forceNewGroup(store, 1, goal), store.Close()); err != nil {
			t.Fatal(err)
		}
		config := last.config
		config.Network = nil
		if _, err := Start(t.Context(), config); !errors.Is(err, datadir.ErrRecovering) {
			t.Fatalf("a half recovered folder: %v", err)
		}
		if err := Recover(t.Context(), last.config.Dir, nil); err != nil {
			t.Fatal(err)
		}
		one := startNode(t, config)
		ready(t, one)
		if got := one.Identity().Incarnation; got != goal.Self.Incarnation {
			t.Errorf("the second try made %s of it, the first %s", got, goal.Self.Incarnation)
		}
		checkAllPatients(t, []*Node{one}, people)
	})
}

func TestRecoverRefuses(t *testing.T) {
	simulate(t, func(t *testing.T) {
		if err := Recover(t.Context(), t.TempDir(), nil); !errors.Is(err, ErrNoNode) {
			t.Errorf("an empty folder: %v", err)
		}
		last, _ := loseTwo(t, 5)
		store, err := datadir.OpenStopped(last.config.Dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(store.DropShard(2), store.Close()); err != nil {
			t.Fatal(err)
		}
		if err := Recover(t.Context(), last.config.Dir, nil); !errors.Is(err, errIncomplete) || !strings.Contains(err.Error(), "shard 2") {
			t.Errorf("a folder without a shard: %v", err)
		}
	})
}
