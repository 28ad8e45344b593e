package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// testArchive is a directory archive with latency, injected errors and counters.
type testArchive struct {
	t       *testing.T
	dir     string
	latency time.Duration

	created, removed atomic.Int64
	fault            atomic.Pointer[func(method string) error]
	// filler maps folders to objects that are listed, and deleted, without existing on disk.
	filler sync.Map
}

func newTestArchive(t *testing.T) *testArchive { return &testArchive{t: t, dir: t.TempDir()} }

func (a *testArchive) config(c *cluster.Config) {
	c.WrapArchive = func(_ string, s archive.Store) archive.Store { return testStore{a, s} }
}

func (a *testArchive) inject(fault func(method string) error) { a.fault.Store(&fault) }

func (a *testArchive) request(method string) error {
	Pause(a.t, a.latency)
	if fault := a.fault.Load(); fault != nil {
		return (*fault)(method)
	}
	return nil
}

type testStore struct {
	*testArchive
	next archive.Store
}

// Create implements archive.Store.
func (s testStore) Create(ctx context.Context, name string, content []byte) error {
	if err := s.request("create"); err != nil {
		return err
	}
	s.created.Add(1)
	return s.next.Create(ctx, name, content)
}

// Get implements archive.Store.
func (s testStore) Get(ctx context.Context, name string) ([]byte, error) {
	if err := s.request("get"); err != nil {
		return nil, err
	}
	return s.next.Get(ctx, name)
}

// List implements archive.Store. Like S3, it needs one request for every 1,000 objects.
func (s testStore) List(ctx context.Context, folder, after string) ([]objstore.Item, error) {
	items, err := s.next.List(ctx, folder, after)
	if found, ok := s.filler.Load(folder); ok && found.([]objstore.Item)[0].Name > after {
		items = slices.Concat(found.([]objstore.Item), items)
	}
	Pause(s.t, time.Duration(len(items)/1000)*s.latency)
	if err := s.request("list"); err != nil {
		return nil, err
	}
	return items, err
}

// Remove implements archive.Store.
func (s testStore) Remove(ctx context.Context, names ...string) error {
	if err := s.request("remove"); err != nil {
		return err
	}
	s.removed.Add(int64(len(names)))
	return s.next.Remove(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return strings.HasSuffix(name, fillerSuffix)
	})...)
}

// fillerSuffix ends the name of a segment that no chain needs.
const fillerSuffix = "-0000000000000000"

func (a *testArchive) glob(pattern string) []string {
	found, _ := filepath.Glob(filepath.Join(a.dir, "*", pattern))
	return found
}

// schedule sets a schedule for the archive, and waits until it has shipped.
func (a *testArchive) schedule(n *cluster.Node, changes ...func(*backup.Schedule)) {
	a.t.Helper()
	s := backup.Schedule{Archive: a.dir, Every: 24 * time.Hour, Keep: 24 * time.Hour}
	for _, change := range changes {
		change(&s)
	}
	Until(a.t, "the cluster version is known", func() bool { return n.Writes(cmp.Or(n.Config().MaxVersion, versions.Newest)) })
	RetryUntilLeader(a.t, func() error { return n.Backups().SetSchedule(a.t.Context(), &s) })
	untilRestorable(a.t, n)
}

func keepBriefly(s *backup.Schedule) { s.Keep = time.Second }

// checkRestores restores the newest moment, and looks for the given number of people.
func (a *testArchive) checkRestores(people int) {
	a.t.Helper()
	want := archive.Choice{Cluster: filepath.Base(a.glob("")[0])}
	restored := RestoreStandalone(a.t, RestoreOptionsFor(a.t, OpenArchive(a.t, a.dir, nil), want))
	CheckAllPatients(a.t, []*cluster.Node{restored}, people)
	CloseNode(a.t, restored)
}

// untilRestorable waits until the cluster reports that everything written so far can be restored.
func untilRestorable(t *testing.T, n *cluster.Node) {
	t.Helper()
	now := n.Now()
	Until(t, "the present is restorable", func() bool {
		r := BackupReport(t, n)
		return r.Job == nil && r.Progress != nil && r.Progress.Restorable.After(now)
	})
}

func hasRisk(t *testing.T, n *cluster.Node, text string) bool {
	status, _ := n.Status(t.Context())
	return slices.ContainsFunc(status.Problems, func(p placement.Problem) bool {
		return p.Severity == placement.Risk && strings.Contains(p.Text, text)
	})
}

func untilRisk(t *testing.T, n *cluster.Node, text string) {
	t.Helper()
	Until(t, "the status shows the risk: "+text, func() bool { return hasRisk(t, n, text) })
}

func backupMetric(t *testing.T, n *cluster.Node, name string) float64 {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(n.Backups())
	families, err := registry.Gather()
	NoError(t, err)
	for _, family := range families {
		m := family.GetMetric()[0]
		if family.GetName() == "vertebra_backup_"+name {
			return m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return 0
}

func corruptFile(name string) error {
	content, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	content[len(content)/2] ^= 1
	return os.WriteFile(name, content, 0o600)
}

func TestArchiveDamageIsReportedAndRepaired(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a := newTestArchive(t)
		n := StartPopulated(t, 10, a.config)
		a.schedule(n)
		for i, c := range []struct {
			objects string
			harm    func(string) error
		}{
			{"shards/*/part-*", os.Remove},
			{"shards/00001-*/part-000000", corruptFile},
			{"cuts/*/*", os.Remove},
		} {
			Populate(t, n, 20+i)
			untilRestorable(t, n)
			for _, name := range a.glob(c.objects) {
				NoError(t, c.harm(name))
			}
			began := time.Now()
			a.inject(func(method string) error { return map[string]error{"create": errors.New("busy")}[method] })
			untilRisk(t, n, "cannot be restored")
			if p := BackupReport(t, n).Progress; !p.Restorable.IsZero() || time.Since(began) > 60*n.Config().BackupInterval {
				t.Errorf("%v after damage to %s: %+v", time.Since(began), c.objects, p)
			}
			a.fault.Store(nil)
			untilRestorable(t, n)
			a.checkRestores(20 + i)
		}
		for _, name := range slices.Concat(a.glob("writers/*"), a.glob("backups/*")) {
			NoError(t, corruptFile(name))
		}
		untilRestorable(t, n)
		a.checkRestores(22)
		if got := backupMetric(t, n, "damage_total"); got != 3 || hasRisk(t, n, "backup") {
			t.Errorf("damage was counted %v times: %+v", got, BackupReport(t, n).Progress)
		}
	})
}

func TestArchiveUnmounted(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a, n := newTestArchive(t), StartPopulated(t, 10)
		a.schedule(n)
		link := filepath.Join(t.TempDir(), "link")
		NoError(t, os.Symlink(n.Config().Dir, link))
		for dir, want := range map[string]string{a.dir + "/none": "does not exist", link + "/a": "data directory"} {
			err := n.Backups().SetSchedule(t.Context(), &backup.Schedule{Archive: dir, Every: time.Hour, Keep: time.Hour})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		Pause(t, time.Second+time.Millisecond) // until nothing is being written
		NoError(t, os.Rename(a.dir, a.dir+"-share"), os.Mkdir(a.dir, 0o700))
		untilRisk(t, n, "mount it again")
		CloseNode(t, n)
		n = StartNode(t, n.Config())
		Populate(t, n, 20)
		untilRisk(t, n, "mount it again")
		NoError(t, os.Remove(a.dir), os.Rename(a.dir+"-share", a.dir)) // fails if anything was written
		untilRestorable(t, n)
		a.checkRestores(20)

		NoError(t, n.Backups().SetSchedule(t.Context(), nil))
		Pause(t, time.Second)
		NoError(t, os.RemoveAll(a.glob("")[0]))
		a.schedule(n)
	})
}

// A clone cannot write, whether or not the live cluster has claimed the archive again since the clone was made.
func TestArchiveRejectsAClone(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a, live := newTestArchive(t), StartPopulated(t, 10)
		a.schedule(live)
		clone := func() cluster.Config {
			Pause(t, 5*time.Second+time.Millisecond) // until nothing is being written
			config := live.Config()
			config.Dir = t.TempDir()
			NoError(t, os.CopyFS(config.Dir, os.DirFS(live.Config().Dir)))
			return config
		}
		CloseNode(t, live)
		beforeClaim := clone()
		live = StartNode(t, live.Config())
		untilRestorable(t, live)
		afterClaim := clone()
		for _, config := range []cluster.Config{beforeClaim, afterClaim} {
			if config.Dir == afterClaim.Dir {
				Populate(t, live, 40)
				untilRestorable(t, live)
			}
			n := StartNode(t, config)
			untilRisk(t, n, "has written a different history")
			Populate(t, n, 150) // which makes its logs the longer ones
			if got := AwaitBackup(t, n, RequestBackup(t, n, backup.Job{Archive: a.dir})); !strings.Contains(got.Error, "another copy") {
				t.Errorf("the clone's backup: %+v", got)
			}
			CloseNode(t, n)
		}
		untilRisk(t, live, "tried to write to the archive "+a.dir)
		if _, err := OpenArchive(t, a.dir, nil).Find(t.Context(), archive.Choice{}); !errors.Is(err, archive.ErrSeveral) {
			t.Errorf("a restore chose a history silently: %v", err)
		}
		a.schedule(live)
		Until(t, "the risk is cleared", func() bool { return !hasRisk(t, live, "another copy") })
		a.checkRestores(40)
	})
}

func TestArchiveIsFull(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a := newTestArchive(t)
		n := StartPopulated(t, 10, a.config)
		a.schedule(n)
		old := a.glob("shards/*")[0]
		TakeBackup(t, n, backup.Job{Archive: a.dir, Full: true})
		a.inject(func(method string) error {
			if method == "create" && slices.Contains(a.glob("shards/*"), old) {
				return objstore.ErrRejected
			}
			return nil
		})
		CloseNode(t, n) // the next leader has no space even for its claim
		n = StartNode(t, n.Config())
		Populate(t, n, 20)
		a.schedule(n, keepBriefly)
		a.checkRestores(20)
	})
}

func TestArchiveIsAppendOnly(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a := newTestArchive(t)
		a.inject(func(method string) error { return map[string]error{"remove": objstore.ErrRejected}[method] })
		n := StartPopulated(t, 10, a.config)
		a.schedule(n, keepBriefly)
		TakeBackup(t, n, backup.Job{Archive: a.dir, Full: true})
		untilRisk(t, n, "set --append-only")

		a.schedule(n, keepBriefly, func(s *backup.Schedule) { s.AppendOnly, s.VerifyEvery = true, -1 })
		Until(t, "the risk is cleared", func() bool { return !hasRisk(t, n, "archive") })
		a.fault.Store(nil)
		NoError(t, n.AdvanceClock(t.Context(), 49*time.Hour))
		untilRisk(t, n, "run vertebra backup prune")
		Until(t, "the next backup is taken", func() bool { return len(a.glob("backups/*")) == 3 })
		untilRestorable(t, n)
		if overdue := backupMetric(t, n, "retention_overdue_seconds"); overdue < 48*3600 || a.removed.Load() > 0 {
			t.Errorf("overdue for %v s, with %d objects deleted", overdue, a.removed.Load())
		}
		pruned, err := OpenArchive(t, a.dir, nil).Cluster(a.glob("")[0]).Prune(t.Context(), archive.Retention{Since: n.Now()})
		if err != nil || len(pruned.Backups) != 2 || len(a.glob("shards/*")) != 3 || len(a.glob("jobs/*")) > 0 {
			t.Errorf("%+v, %v; left %v", pruned, err, a.glob("*/*"))
		}
		a.checkRestores(10)
	})
}

// The archive fails for ten seconds as a backup starts and again during a base, and no base has to be started again.
func TestArchiveOutagesDuringABackup(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a := newTestArchive(t)
		n := StartPopulated(t, 10, a.config, func(c *cluster.Config) { c.BackupInterval = time.Second })
		var writes, recovers atomic.Int64
		a.inject(func(method string) error {
			if time.Now().Unix() >= recovers.Load() && method == "create" && slices.Contains([]int64{2, 6}, writes.Add(1)) {
				recovers.Store(time.Now().Unix() + 10)
			}
			if time.Now().Unix() < recovers.Load() {
				return errors.New("SlowDown")
			}
			return nil
		})
		TakeBackup(t, n, backup.Job{Archive: a.dir})
		if removed := a.removed.Load(); removed != 1 {
			t.Errorf("%d objects were deleted, want only the job's marker", removed)
		}
		a.checkRestores(10)
	})
}

func TestArchiveIsVerified(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a, n := newTestArchive(t), StartPopulated(t, 10)
		a.schedule(n, func(s *backup.Schedule) { s.VerifyEvery = time.Hour })
		verify := func(shard uint16, failed float64) {
			t.Helper()
			NoError(t, n.AdvanceClock(t.Context(), time.Hour))
			began := n.Now().Add(-time.Minute)
			Until(t, "a verification ends", func() bool { v := BackupReport(t, n).Verified; return v != nil && v.Time.After(began) })
			v, fresh := BackupReport(t, n).Verified, backupMetric(t, n, "verified_timestamp_seconds") > float64(began.Unix())
			if v.Shard != shard || backupMetric(t, n, "verify_failed") != failed || fresh != (failed == 0) ||
				hasRisk(t, n, "trial restore") == fresh {
				t.Fatalf("got %+v, want shard %d and failed=%v", v, shard, failed)
			}
			if _, err := os.Stat(filepath.Join(n.Config().Dir, "trial-restore")); err == nil {
				t.Error("the scratch store remains")
			}
		}
		Populate(t, n, 20)
		verify(1, 0)

		// A part with a valid checksum and the wrong content is found only by restoring it.
		dir := a.glob("shards/00002-*")[0]
		NoError(t, os.Remove(dir+"/part-000000"))
		_, err := OpenArchive(t, a.dir, nil).Cluster(a.glob("")[0]).Chain(dir).PutPart(t.Context(), 0, []byte("wrong"))
		NoError(t, err)
		verify(2, 1)
		TakeBackup(t, n, backup.Job{Archive: a.dir, Full: true})
		verify(2, 0)
		verify(0, 0)
	})
}

// Small entries, an entry too large for the journal, and flushes by size and by age alternate in one chain.
func TestArchiveJournalIsFlushed(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a := newTestArchive(t)
		n := StartPopulated(t, 10, a.config, func(c *cluster.Config) { c.BackupInterval = 20 * time.Millisecond })
		a.schedule(n)
		before := len(a.glob("shards/*/log-*"))
		for i, kib := range []int{1, 400, 220, 220, 220, 220, 220, 1} {
			Update(t, n, "large", record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				write := record.Write{Key: record.Key{Subject: "large", Table: Pictures}, Version: uint64(i + 1), Body: noise(i, kib<<10)}
				return record.Mutation{Writes: []record.Write{write}}, nil
			})
			untilRestorable(t, n)
		}
		if segments := len(a.glob("shards/*/log-*")) - before; segments != 3 {
			t.Errorf("got %d segments, want one before the large entry, one with it, and one of 1 MiB", segments)
		}
		a.checkRestores(10)
		m := RestoreOptionsFor(t, OpenArchive(t, a.dir, nil), archive.Choice{})
		Pause(t, 620*n.Config().BackupInterval)
		CloseNode(t, n)
		NoError(t, os.RemoveAll(a.glob("cuts")[0]))
		CheckIntegrity(t, RestoreStandalone(t, m))
	})
}

func TestArchiveOfAnIdleCluster(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		a := newTestArchive(t)
		n := StartPopulated(t, 10, a.config, func(c *cluster.Config) { c.BackupInterval = time.Second })
		a.schedule(n)
		Pause(t, testenv.Size(3*time.Minute, 20*time.Minute))
		idle, before := testenv.Size(4*time.Minute, time.Hour), a.created.Load()
		Pause(t, idle)
		created := a.created.Load() - before
		t.Logf("%d objects in %v", created, idle)
		if created > int64(idle/(4*time.Minute)) {
			t.Error("too many objects")
		}
		RestoreOptionsFor(t, OpenArchive(t, a.dir, nil), archive.Choice{At: BackupReport(t, n).Progress.Restorable})
	})
}

// Each request takes 50 ms, and every chain and the journal list a day of objects at the previous release's rate.
func TestArchiveWithADayOfLog(t *testing.T) {
	testenv.SkipIfShort(t)
	Simulate(t, func(t *testing.T) {
		const perDay = 28_800
		a, shards := newTestArchive(t), testenv.Size(4, 32)
		a.latency = 50 * time.Millisecond
		nodes := StartCluster(t, 3, a.config, func(c *cluster.Config) { c.Shards, c.CopyBytesPerSecond = shards, -1 })
		a.schedule(nodes[0])
		began, before := time.Now(), a.created.Load()
		control := nodes[0].Table().Shards()[0]
		shipper := control.Leader()
		for time.Since(began) < testenv.Size(12*time.Second, time.Minute) {
			Populate(t, nodes[0], 3*shards)
			Pause(t, 2*time.Second)
			if leader := control.Leader(); leader != "" && leader != shipper { // placement may balance the leaders
				shipper = leader
				before += int64(shards + 2) // a new leader writes a claim, and a segment for each group
			}
		}
		writeRate := float64(a.created.Load()-before) / time.Since(began).Seconds()

		day := slices.Repeat([]objstore.Item{{Name: "log-0000000000000000" + fillerSuffix}}, perDay)
		old := a.glob("shards/*")
		for _, dir := range old {
			a.filler.Store(dir[len(a.dir)+1:], day)
		}
		cuts := make([]objstore.Item, perDay)
		for i := range cuts {
			cuts[i].Name = fmt.Sprintf("%05d%s", i, fillerSuffix)
		}
		a.filler.Store(a.glob("cuts/*")[0][len(a.dir)+1:], cuts)

		leader := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Table().Shards()[0].LocalLeader() != nil })
		n := nodes[(leader+1)%3]
		began = time.Now()
		CloseNode(t, nodes[leader])
		Populate(t, n, 3*shards+1)
		untilRestorable(t, n)
		resumed := time.Since(began)
		if len(a.glob("backups/*")) != 1 {
			t.Error("the new leader needed a new backup")
		}
		a.checkRestores(3*shards + 1)

		TakeBackup(t, n, backup.Job{Archive: a.dir, Full: true})
		began = time.Now()
		a.schedule(n, keepBriefly)
		var lag time.Duration
		Until(t, "the expired day is deleted", func() bool {
			lag = max(lag, n.Now().Sub(BackupReport(t, n).Progress.Restorable))
			return a.removed.Load() > int64(len(old)+1)*perDay
		})
		pruned := time.Since(began)
		t.Logf("%d shards: %.2f objects written per second; shipping resumed after %v; %d objects deleted in %v, "+
			"with shipping at most %v behind", shards, writeRate, resumed, a.removed.Load(), pruned, lag)
		if writeRate > 0.5 || resumed > 30*time.Second || pruned > 2*time.Minute || lag > 10*time.Second {
			t.Error("want at most 0.5 objects per second, 30 s, 2 min and 10 s")
		}
	})
}
