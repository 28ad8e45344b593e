package archive_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/api/adapter"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/cluster"
	"vertebra/cluster/backup"
	backups "vertebra/cluster/backup/archive"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// keepingNode is a node whose timers index, seal, move and expire audit entries.
type keepingNode struct {
	*cluster.Node
	atomic.Pointer[keeping]
}

func (n *keepingNode) configure(c *cluster.Config) {
	task := func(of func(*keeping) jobapi.TimerTask) jobapi.TimerTask {
		return func(v record.Reader, key record.Key, now time.Time) (jobapi.Job, error) {
			if k := n.Load(); k != nil {
				return of(k)(v, key, now)
			}
			return nil, jobapi.ErrLater
		}
	}
	c.Queries[audit.QueryBlocks], c.Timers = audit.DecodeBlockSearch, archive.Timers(adapter.Postpone)
	c.Tasks = map[record.Table]jobapi.TimerTask{
		record.AuditIndexes: task(func(k *keeping) jobapi.TimerTask { return k.indexer.Due }),
		record.AuditChains:  task(func(k *keeping) jobapi.TimerTask { return k.keeper.Due }),
	}
}

func (n *keepingNode) started(node *cluster.Node) *keeping {
	n.Node = node
	k := newKeeping(adapter.Node{Node: node}, node.Backups().Destinations())
	k.keeper.Retention = func() time.Duration { return time.Hour } // each test's shippers decide
	n.Store(k)
	return n.Load()
}

// await advances the clock in steps until a check of the whole log satisfies done. No check may have a finding.
func (n *keepingNode) await(t testing.TB, what string, done func(archive.HomeReport) bool) (got archive.HomeReport) {
	t.Helper()
	clustertest.Until(t, what, func() bool {
		var err error
		if got, err = n.Load().verify(t.Context(), archive.VerifyRequest{}); len(got.Findings) > 0 {
			t.Fatalf("until %s: %q", what, got.Findings)
		}
		if err == nil && done(got) {
			return true
		}
		_ = n.AdvanceClock(t.Context(), 11*time.Minute) // the next attempt repeats it
		return false
	})
	return got
}

func archived(entries int) func(archive.HomeReport) bool {
	return func(r archive.HomeReport) bool { return r.Archived.Entries == uint64(entries) }
}

// The log verifies after a split, a rotation of the keys and a restore. Pruning backups deletes no object, and each
// copy of the cluster deletes only its own.
func TestArchiveThroughSplitRotationAndRestore(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		ctx, dir, source := t.Context(), t.TempDir(), &clustertest.KeySource{Versions: []int{1}}
		first, config := &keepingNode{}, clustertest.NodeConfig(t.TempDir())
		config.Shards, config.Keys = 1, clustertest.OpenKeyring(t, source)
		first.configure(&config)
		k := first.started(clustertest.StartNode(t, config))
		defer first.Close()
		ship := func(n *keepingNode, total int) {
			t.Helper()
			clustertest.Until(t, "the version has risen", func() bool { return n.Writes(versions.Newest) })
			s := openShipper(t, n.Load().Cluster, t.TempDir(), n.Identity().String())
			s.Keep = 100 * day
			check(t, accessAll(t, s, n.Now()))
			must(n.Load().ChangePlan(ctx, archive.PlanChange{Location: dir, After: time.Hour}))
			n.await(t, "the entries have moved", archived(total))
			if got := must(n.Load().accessRecord(ctx, homePatient(3))); len(got) != total/homePatients {
				t.Fatalf("the patient sees %d accesses", len(got))
			}
		}
		ship(first, homePatients)
		clustertest.Split(t, first.Node, 1)
		ship(first, 2*homePatients)
		inherited := objectsIn(dir)

		source.Versions = []int{1, 2}
		check(t, first.ReloadKeys(ctx))
		for range 2 {
			clustertest.TakeBackup(t, first.Node, backup.Job{Archive: dir, Full: true})
			clustertest.Pause(t, time.Second)
		}
		newKeys := clustertest.OpenKeyring(t, &clustertest.KeySource{Versions: []int{2}})
		shared := clustertest.OpenArchive(t, dir, newKeys)
		for _, c := range must(shared.Clusters(ctx)) {
			if pruned := must(c.Prune(ctx, backups.Retention{Since: first.Now()})); len(pruned.Backups) != 1 {
				t.Fatalf("pruning deleted %q", pruned.Backups)
			}
		}
		var copies [2]keepingNode
		var own [2][]string
		for i := range copies {
			options := clustertest.RestoreOptionsFor(t, shared, backups.Choice{})
			options.Keys = newKeys
			n, before := &copies[i], objectsIn(dir)
			restored := n.started(clustertest.RestoreStandalone(t, options, n.configure))
			if plan := must(restored.ChangePlan(ctx, archive.PlanChange{})); !plan.Suspended {
				t.Errorf("after a restore the plan is %+v", plan)
			}
			n.await(t, "the status says that moving has stopped", func(archive.HomeReport) bool {
				return n.Load().hasProblem("since this cluster was restored")
			})
			ship(n, 3*homePatients)
			own[i] = slices.DeleteFunc(objectsIn(dir), func(path string) bool { return slices.Contains(before, path) })
		}

		expire := func(n *keepingNode, entries int, left ...[]string) {
			t.Helper()
			check(t, n.AdvanceClock(ctx, 90*day))
			n.await(t, "nothing has expired early", archived(entries))
			check(t, n.AdvanceClock(ctx, 10*day))
			want := slices.Sorted(slices.Values(slices.Concat(left...)))
			n.await(t, "the objects have expired", func(r archive.HomeReport) bool {
				return r.Expired.Entries == uint64(entries) && slices.Equal(slices.Sorted(slices.Values(objectsIn(dir))), want)
			})
			if got := must(n.Load().export(ctx, audit.Query{Person: homePatient(3)})); len(got) > 0 {
				t.Errorf("expired entries are returned: %q", got)
			}
		}
		expire(&copies[0], 3*homePatients, inherited, own[1])
		if got := must(k.export(ctx, audit.Query{})); len(got) != 2*homePatients {
			t.Errorf("the first cluster has %d entries", len(got))
		}
		must(copies[1].Load().ChangePlan(ctx, archive.PlanChange{Inherit: true}))
		expire(&copies[1], 3*homePatients)
	})
}

// unreliableStore fails a share of all requests. Half of the failed writes take effect, and some successful ones do
// not.
type unreliableStore struct {
	backups.Store
	fails func() (fails, takesEffect bool)
}

var errUnreliable = errors.New("simulated failure")

func (s unreliableStore) Create(ctx context.Context, name string, content []byte) error {
	switch fails, takesEffect := s.fails(); {
	case !fails:
		return s.Store.Create(ctx, name, content)
	case takesEffect:
		return errors.Join(s.Store.Create(ctx, name, content), errUnreliable)
	}
	return nil
}

func (s unreliableStore) Get(ctx context.Context, name string) ([]byte, error) {
	if fails, _ := s.fails(); fails {
		return nil, errUnreliable
	}
	return s.Store.Get(ctx, name)
}

// storm is a cluster of three nodes with their own logs, and an unreliable archive.
type storm struct {
	t        *testing.T
	nodes    map[string]*keepingNode
	shippers map[string]*archive.Shipper
	logs     string

	mu       sync.Mutex
	dice     *rand.Rand
	failures float64
}

func (s *storm) configure(c *cluster.Config) {
	s.nodes[c.NodeID] = &keepingNode{}
	s.nodes[c.NodeID].configure(c)
	c.Shards = 2
	c.WrapArchive = func(_ string, store backups.Store) backups.Store {
		return unreliableStore{store, func() (bool, bool) {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.dice.Float64() < s.failures, s.dice.IntN(2) == 0
		}}
	}
}

func (s *storm) setFailures(share float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = share
}

func (s *storm) started(n *cluster.Node) {
	id := n.Config().NodeID
	s.shippers[id] = openShipper(s.t, s.nodes[id].started(n).Cluster, filepath.Join(s.logs, id), id)
}

// With nodes that stop in the middle of their work, changes of leader and an archive that fails, a query either fails
// or returns every shipped access once, and in the end all are in the archive once.
func TestEveryAccessIsFoundOnceAfterFaults(t *testing.T) {
	seeds, rounds := testenv.Size(1, 2), 14
	if testing.Short() {
		seeds, rounds = 1, 6
	}
	for seed := range uint64(seeds) {
		clustertest.RunSimulated(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			ctx, rng, ids := t.Context(), rand.New(rand.NewPCG(seed, 1)), []string{"n1", "n2", "n3"}
			s := &storm{t: t, nodes: map[string]*keepingNode{}, shippers: map[string]*archive.Shipper{}, logs: t.TempDir(),
				dice: rand.New(rand.NewPCG(seed, 2))}
			for _, n := range clustertest.StartCluster(t, len(ids), s.configure) {
				s.started(n)
			}
			clustertest.Until(t, "the version has risen", func() bool { return s.nodes["n1"].Writes(versions.Newest) })
			must(s.nodes["n1"].Load().ChangePlan(ctx, archive.PlanChange{Location: t.TempDir(), After: time.Hour}))
			acknowledged, total := map[record.Subject][]string{}, 0
			compare := func(k *keeping, person record.Subject) error {
				got, err := k.accessRecord(ctx, person)
				if want := slices.Sorted(slices.Values(acknowledged[person])); err == nil && !slices.Equal(got, want) {
					t.Fatalf("the patient sees %q, want %q", got, want)
				}
				return err
			}
			for range rounds {
				rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
				victim, other := s.nodes[ids[0]], s.nodes[ids[1]]
				s.setFailures([]float64{0, 0.3, 0.6, 1}[rng.IntN(4)])
				for _, id := range ids {
					for range 4 {
						e := variedAccess(rng, s.nodes[id].Now().Add(-time.Second), homePatient(rng.IntN(4)))
						check(t, s.shippers[id].Log.Append(e))
						acknowledged[e.Subjects[0]], total = append(acknowledged[e.Subjects[0]], e.Request), total+1
					}
				}
				var work sync.WaitGroup
				for _, shipper := range s.shippers {
					work.Go(func() { _, _ = shipper.Round(ctx) }) // repeated below
				}
				by := time.Duration(20+rng.IntN(90)) * time.Minute
				work.Go(func() { _ = other.AdvanceClock(ctx, by) }) // starts the timers, among which the fault strikes
				clustertest.Pause(t, time.Duration(rng.IntN(8000))*time.Microsecond)
				if rng.IntN(2) == 0 {
					_ = other.TransferLeader(ctx, placement.ShardID(1+rng.IntN(2)), ids[0]) // it may lead already
					work.Wait()
				} else {
					was := victim.Config()
					clustertest.CloseNode(t, victim.Node)
					work.Wait()
					check(t, s.shippers[ids[0]].Log.Close())
					_ = other.AdvanceClock(ctx, by) // the others may seal a block that the victim will ship again
					s.started(clustertest.StartJoining(t, other.Node, clustertest.NetworkConfig(t, filepath.Dir(was.Dir), ids[0],
						s.configure, clustertest.ListenAt(t, was.Network.PeerAddress))))
				}
				for _, shipper := range s.shippers {
					clustertest.Until(t, "the log is shipped", func() bool {
						more, err := shipper.Round(ctx)
						return !more && err == nil
					})
				}
				_ = compare(other.Load(), homePatient(rng.IntN(4))) // it may fail, but not be wrong
			}
			s.setFailures(0)
			last := s.nodes[ids[0]]
			last.await(t, "all entries have moved", archived(total))
			for person := range acknowledged {
				clustertest.RetryUntilLeader(t, func() error { return compare(last.Load(), person) })
			}
			if all := must(last.Load().export(ctx, audit.Query{})); len(all) != total {
				t.Errorf("the export has %d of %d entries", len(all), total)
			}
		})
	}
}

// BenchmarkYearFromArchive reads a patient's 130 accesses over a year from a local archive. Each is in a different
// object, and each object is full.
func BenchmarkYearFromArchive(b *testing.B) {
	const accesses, blocks, perBlock = 130, 32, 100
	n, config := &keepingNode{}, clustertest.NodeConfig(b.TempDir())
	config.Shards = 1
	n.configure(&config)
	k := n.started(clustertest.StartNode(b, config))
	defer n.Close()
	clustertest.Until(b, "the version has risen", func() bool { return n.Writes(versions.Newest) })
	s, rng := openShipper(b, k.Cluster, b.TempDir(), "n1@ab"), rand.New(rand.NewPCG(1, 2))
	start := n.Now().Add(-360 * day).Truncate(time.Hour)
	for i := range accesses * blocks {
		at := start.Add(time.Duration(i/blocks)*66*time.Hour + time.Duration(i%blocks)*time.Second)
		entries := make([]audit.Entry, perBlock)
		for j := range entries {
			entries[j] = variedAccess(rng, at, randomPerson(rng))
		}
		if i%blocks == 0 {
			entries[0].Subjects[0] = homePatient(0)
		}
		check(b, s.Log.Append(entries...))
		must(s.Round(b.Context()))
	}
	must(k.ChangePlan(b.Context(), archive.PlanChange{Location: b.TempDir(), After: time.Hour}))
	n.await(b, "the entries have moved", archived(accesses*blocks*perBlock))
	for b.Loop() {
		if got := must(k.accessRecord(b.Context(), homePatient(0))); len(got) != accesses {
			b.Fatalf("found %d accesses", len(got))
		}
	}
}
