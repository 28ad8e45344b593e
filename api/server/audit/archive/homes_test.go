package archive_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"vertebra/api/adapter"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/cluster/backup"
	backups "vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

const homePatients = 24

func homePatient(i int) record.Subject { return record.Subject(fmt.Sprintf("9%09d", i*7919)) }

// accessAll logs one access to each patient, and returns the error of the round that ships them.
func accessAll(t *testing.T, s *archive.Shipper, at time.Time) error {
	t.Helper()
	for i := range homePatients {
		entry := apitest.AccessAt(at)
		entry.Subjects = []record.Subject{homePatient(i)}
		if err := s.Log.Append(entry); err != nil {
			t.Fatal(err)
		}
	}
	_, err := s.Round(t.Context())
	return err
}

// checkAccesses checks that each patient has want accesses: in an export, oldest first, and on pages that are as short
// as possible. An export of all patients must have the same total.
func checkAccesses(t *testing.T, over backend.Cluster, want int) {
	t.Helper()
	a := &archive.Archive{Cluster: over}
	all := audit.Query{From: over.Now().Add(-24 * time.Hour), To: over.Now().Add(time.Hour)}
	export := func(person record.Subject) (times []int64) {
		clustertest.NoError(t, archive.Each(a, t.Context(), all, []record.Subject{person}, func(r *audit.Record) error {
			times = append(times, r.Time)
			return nil
		}))
		return times
	}
	for i := range homePatients {
		exported := export(homePatient(i))
		var paged []int64
		for q := (audit.Query{From: all.From, To: all.To, Paged: true}); q.To.After(q.From); {
			var page []int64
			since, err := a.Newest(t.Context(), q, []record.Subject{homePatient(i)}, func(r *audit.Record) bool {
				page = append(page, r.Time)
				return false
			})
			clustertest.NoError(t, err)
			paged = append(paged, slices.DeleteFunc(page, func(at int64) bool { return time.UnixMicro(at).Before(since) })...)
			q.To = since.Add(-time.Microsecond)
		}
		slices.Sort(paged)
		if len(exported) != want || !slices.Equal(paged, exported) {
			t.Fatalf("patient %d: want %d accesses; exported %v, on pages %v", i, want, exported, paged)
		}
	}
	if got := len(export("")); got != want*homePatients {
		t.Fatalf("the whole export has %d accesses, want %d", got, want*homePatients)
	}
}

// homesInUse returns the subjects that hold blocks, in order.
func homesInUse(t *testing.T, over backend.Cluster) []record.Subject {
	t.Helper()
	q := new(audit.Query).BlockSearch(time.Unix(0, 0), over.Now().Add(time.Hour), 10_000)
	found, err := over.Search(t.Context(), q, base.Freshness{})
	clustertest.NoError(t, err)
	homes := map[record.Subject]bool{}
	for _, match := range found.Matches {
		block, _ := audit.ParseFound(match.Subject)
		homes[block.Key.Subject] = true
	}
	return slices.Sorted(maps.Keys(homes))
}

// All accesses are found through splits, a merge and a restore.
func TestHomesFollowTheShards(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		queries := func(c *cluster.Config) { c.Queries[audit.QueryBlocks] = audit.DecodeBlockSearch }
		nodes := clustertest.StartCluster(t, 3, clustertest.OneShard, queries)
		n, rounds := nodes[0], 0
		log := apitest.OpenLog(t, unsyncedFiles{}, t.TempDir())
		ship := func(reader *cluster.Node, wantHomes, wantShards int) {
			t.Helper()
			clustertest.Pause(t, 5*time.Second)
			s := &archive.Shipper{Cluster: adapter.Node{Node: n}, Log: log, Keep: time.Hour,
				Logger: slog.New(slog.DiscardHandler)}
			if accessAll(t, s, n.Now()) != nil {
				clustertest.Until(t, "the round is shipped", func() bool { _, err := s.Round(t.Context()); return err == nil })
			}
			rounds++
			checkAccesses(t, adapter.Node{Node: reader}, rounds)
			homes, shards := homesInUse(t, s.Cluster), map[base.ShardID]bool{}
			for _, home := range homes {
				shards[n.Shard(home)] = true
			}
			if len(homes) != wantHomes || len(shards) != wantShards {
				t.Fatalf("round %d: the homes %q are in the shards %v", rounds, homes, shards)
			}
		}
		ship(nodes[2], 1, 1)
		clustertest.Split(t, n, 1)
		ship(nodes[1], 1+2, 2)
		clustertest.Split(t, n, 1, 2)
		ship(nodes[1], 1+2+4, 4)
		clustertest.Merge(t, n, 1, 3)
		ship(nodes[1], 1+2+4, 3)

		job := backup.Job{Archive: t.TempDir()}
		clustertest.TakeBackup(t, n, job)
		options := clustertest.RestoreOptionsFor(t, clustertest.OpenArchive(t, job.Archive, nil), backups.Choice{})
		n = clustertest.RestoreStandalone(t, options, queries)
		clustertest.AwaitReady(t, n)
		ship(n, 1+2+4, 3)
	})
}

// A round that a restart interrupts keeps its homes, although others are due by then.
func TestInterruptedRoundKeepsItsHomes(t *testing.T) {
	for _, added := range [][2]int{{0, 3}, {3, 9}, {9, 0}} {
		over, dir := newFailingShards(), t.TempDir()
		over.added, over.down[2] = added[0], true
		s := startShipper(t, over, dir)
		if accessAll(t, s, over.Time) == nil {
			t.Fatal("the round was not interrupted")
		}
		for range 2 { // the second start finds the round in a segment's header
			clustertest.NoError(t, s.Log.Close())
			s = startShipper(t, over, dir)
		}
		over.added, over.down[2] = added[1], false
		clustertest.NoError(t, accessAll(t, s, over.Time), s.Log.Close())
		checkAccesses(t, over, 2)
	}
}

// Without the control group, entries go to homes that queries already know.
func TestUnlistedHomesAreNotUsed(t *testing.T) {
	over := newFailingShards()
	over.added, over.down[0] = 3, true
	s := startShipper(t, over, t.TempDir())
	defer s.Log.Close()
	_ = accessAll(t, s, over.Time) // the anchor cannot be written
	checkAccesses(t, over, 1)
}

// A home without blocks has no index, so searching it would pass over all blocks of the other homes in its shard.
func TestUnusedHomesAreNotSearched(t *testing.T) {
	over, searches := newFailingShards(), 0
	over.added = 9
	s := startShipper(t, over, t.TempDir())
	defer s.Log.Close()
	clustertest.NoError(t, accessAll(t, s, over.Time.Add(-time.Hour))) // the first block of each home is late
	checkAccesses(t, over, 1)
	over.Before = func(_ context.Context, call string) error {
		if call == "Search" {
			searches++
		}
		return nil
	}
	a := &archive.Archive{Cluster: over}
	_, found, err := a.Writer(t.Context(), homePatient(0), "Read", over.Time.Add(-time.Hour))
	if err != nil || !found || searches != 1 {
		t.Errorf("found %t after %d searches: %v", found, searches, err)
	}
}

// In this cluster a search returns the blocks of all homes, as if they shared one shard.
func TestEachHomeIndexesItsOwnBlocks(t *testing.T) {
	const rounds = 42
	over := newFailingShards()
	over.shards = 1
	s := startShipper(t, over, t.TempDir())
	defer s.Log.Close()
	for round := range rounds {
		over.added, over.Time = round/3%2, over.Time.Add(time.Minute)
		clustertest.NoError(t, accessAll(t, s, over.Time))
	}
	checkAccesses(t, over, rounds)
	places, sizes := uint64(0), audit.StepSizes{Places: 100, Blocks: 12, MinBlocks: 1, Merge: 3, Runs: 6}
	for _, home := range homesInUse(t, over) {
		for idle := 0; idle < 2; { // the first idle step closes the newest period
			step, err := archive.IndexStep(t.Context(), over, home, sizes, s.Logger)
			clustertest.NoError(t, err)
			finish := func(v record.Reader) (record.Mutation, error) { return step.Finish(v, over.Time) }
			_, err = over.Update(t.Context(), home, record.RequestID{}, finish)
			clustertest.NoError(t, err)
			if !step.More {
				idle++
			}
		}
		clustertest.NoError(t, backend.WithView(t.Context(), over, home, base.Freshness{}, func(v backend.View) error {
			index, _, _, err := backend.Read[audit.PeopleIndex](v, audit.IndexKey(home))
			for _, run := range index.Runs {
				places += run.Places
			}
			return err
		}))
	}
	checkAccesses(t, over, rounds)
	if places != rounds*homePatients {
		t.Errorf("the indexes have %d entries for %d accesses", places, rounds*homePatients)
	}
}
