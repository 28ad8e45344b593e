package recovery_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/storage"
	"vertebra/storage/record"
)

// A surviving directory becomes a cluster that has every patient and that new nodes can join.
func TestRecover(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 60
		last, before := LoseTwo(t, people)
		dir := last.Config().Dir
		surviving, err := recovery.Inspect(dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		if len(surviving.Shards) != 5 || len(surviving.Others) != 2 || surviving.Others[0].ID != "n2" {
			t.Errorf("it has %+v", surviving)
		}
		for _, s := range surviving.Shards {
			if s.Missing || s.Last == 0 || s.Term == 0 || s.CompleteTo.IsZero() {
				t.Errorf("of a shard it has %+v", s)
			}
		}
		if err := os.MkdirAll(filepath.Join(dir, "beside"), 0o700); err != nil {
			t.Fatal(err)
		}
		for range 2 { // a second recovery only starts another era
			if err := recovery.Recover(t.Context(), dir, nil, "beside"); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := os.Stat(datadir.BeforeRecovery(dir, record.FirstEraAfterLoss)); err != nil {
			t.Errorf("no copy of before: %v", err)
		}
		if _, err := os.Stat(filepath.Join(dir, "beside")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("what belonged to the former identity is still in its place: %v", err)
		}
		config := last.Config()
		config.Network = NetworkConfig(t, t.TempDir(), "n1", CompactOften).Network
		one := StartNode(t, config)
		AwaitReady(t, one)
		if now := one.Identity(); now.Node != before.Node || now.Incarnation == before.Incarnation {
			t.Errorf("it was %s and is %s", before, now)
		}
		CheckAllPatients(t, []*cluster.Node{one}, people)
		Populate(t, one, people)
		nodes := []*cluster.Node{one}
		for _, id := range []string{"n2", "n3"} {
			nodes = append(nodes, Join(t, one, NetworkConfig(t, t.TempDir(), id, CompactOften)))
		}
		Settle(t, one)
		Until(t, "the new nodes have all shards", func() bool { return len(LocalShards(nodes[1])) == 4 && len(LocalShards(nodes[2])) == 4 })
		CheckAllPatients(t, nodes, people)
		CompareAll(t, one)
	})
}

// The lost nodes are marked as removed, so they cannot rejoin with their old data.
func TestRecoverRemovesLostNodes(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		last, _ := LoseTwo(t, 5)
		if err := recovery.Recover(t.Context(), last.Config().Dir, nil); err != nil {
			t.Fatal(err)
		}
		config := last.Config()
		config.Network = nil
		alone := StartNode(t, config)
		AwaitReady(t, alone)
		for _, id := range []string{"n2", "n3"} {
			if node, known := alone.Control().Directory.Load().Node(id); !known || node.State != placement.Removed {
				t.Errorf("%s is %q", id, node.State)
			}
		}
	})
}

// No node starts on a half-recovered directory, and a second attempt completes the recovery.
func TestRecoverResumes(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 20
		last, _ := LoseTwo(t, people)
		store, err := datadir.OpenStopped(last.Config().Dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		surviving, err := recovery.InspectStore(store)
		if err != nil {
			t.Fatal(err)
		}
		goal, err := datadir.BeginRecovery(store, last.Config().Dir, surviving.Identity, recovery.NextEra(surviving))
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(recovery.ForceNewGroup(store, 1, goal), store.Close()); err != nil {
			t.Fatal(err)
		}
		config := last.Config()
		config.Network = nil
		if _, err := cluster.Start(t.Context(), config); !errors.Is(err, datadir.ErrRecovering) {
			t.Fatalf("a half recovered folder: %v", err)
		}
		if err := recovery.Recover(t.Context(), last.Config().Dir, nil); err != nil {
			t.Fatal(err)
		}
		one := StartNode(t, config)
		AwaitReady(t, one)
		if got := one.Identity().Incarnation; got != goal.Self.Incarnation {
			t.Errorf("the second try made %s of it, the first %s", got, goal.Self.Incarnation)
		}
		CheckAllPatients(t, []*cluster.Node{one}, people)
	})
}

func TestRecoverRejectsIncompleteDirectory(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		if err := recovery.Recover(t.Context(), t.TempDir(), nil); !errors.Is(err, base.ErrNoNode) {
			t.Errorf("an empty folder: %v", err)
		}
		last, _ := LoseTwo(t, 5)
		store, err := datadir.OpenStopped(last.Config().Dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(store.DropShard(2), store.Close()); err != nil {
			t.Fatal(err)
		}
		if err := recovery.Recover(t.Context(), last.Config().Dir, nil); !errors.Is(err, recovery.ErrIncomplete) || !strings.Contains(err.Error(), "shard 2") {
			t.Errorf("a folder without a shard: %v", err)
		}
	})
}

// A node that loses power soon after a restore has a log of the new era, and a state that is 2^40 entries before it.
func TestInspectAcrossEras(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		location, n := t.TempDir(), StartCluster(t, 1, FastBackups, func(c *cluster.Config) { c.Voters = 1 })[0]
		Populate(t, n, 5)
		TakeBackup(t, n, backup.Job{Archive: location})
		r, disk := RestoreOptionsFor(t, OpenArchive(t, location, nil), archive.Choice{}), storage.NewCrashableMemFS()
		r.FS = disk
		Populate(t, RestoreStandalone(t, r), 10)
		surviving, err := recovery.InspectOn(storage.CrashClone(disk, 100, 1), r.Dir, nil)
		if err != nil || surviving.Shards[0].Last < 1<<record.EraBits {
			t.Errorf("%+v, %v", surviving, err)
		}
	})
}

// The voting data centre is lost, and the node of a read-only one becomes the cluster.
func TestRecoverFromReadOnlyCentre(t *testing.T) {
	readOnly := func(c *cluster.Config) { c.Shards, c.Voters, c.ReadingCentres = 2, 1, []string{"dc-n2", "dc-n3"} }
	for name, start := range map[string]func(*testing.T) []*cluster.Node{
		"bootstrap node": func(t *testing.T) []*cluster.Node { return StartCluster(t, 2, readOnly) },
		"node that joined with other settings": func(t *testing.T) []*cluster.Node {
			first := StartCluster(t, 1, readOnly)[0]
			return []*cluster.Node{first, Join(t, first, NetworkConfig(t, t.TempDir(), "n2", OneShard))}
		},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			const people = 10
			nodes := start(t)
			Populate(t, nodes[0], people)
			Until(t, "the read-only node has every shard", func() bool { return len(LocalShards(nodes[1])) == 2 })
			Pause(t, 5*time.Second) // the moves end
			CheckAllPatients(t, nodes, people)
			CloseNode(t, nodes[0])
			CloseNode(t, nodes[1])

			config := nodes[1].Config()
			config.Network = NewNetwork(t)
			surviving, err := recovery.Inspect(config.Dir, nil)
			if err != nil || surviving.ReadOnlyCentre != "dc-n2" {
				t.Fatalf("%+v, %v", surviving, err)
			}
			NoError(t, recovery.Recover(t.Context(), config.Dir, nil))
			one := StartNode(t, config)
			Populate(t, one, 2*people)
			CheckAllPatients(t, []*cluster.Node{one}, 2*people)
			if left := one.Control().Directory.Load().Settings.ReadingCentres; len(left) != 1 || left[0] != "dc-n3" {
				t.Errorf("the read-only data centres are %v", left)
			}
		})
	}
}
