package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/storage"
	"vertebra/storage/record"
)

// A backup of three encrypted nodes is encrypted too, and the next one contains only log. Both can be restored under
// different keys, into a cluster that has forgotten the old nodes and that new nodes can join.
func TestBackupAndRestore(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 120
		keys, location := OpenKeyring(t, &KeySource{Versions: []int{1}}), t.TempDir()
		nodes := StartCluster(t, 3, CompactOften, FastBackups, func(c *cluster.Config) { c.Keys, c.Shards = keys, 2 })
		Populate(t, nodes[0], people)
		first := TakeBackup(t, nodes[1], backup.Job{Archive: location})
		position := Update(t, nodes[0], "later", record.RequestID{}, Put("later", "later", "york")).Position
		second := TakeBackup(t, nodes[2], backup.Job{Archive: location})
		if first.Kind != "full" || second.Kind != "incremental" || second.Added > first.Added/2 {
			t.Errorf("first %+v, then %+v", first, second)
		}
		if status, err := nodes[2].Status(t.Context()); err != nil || !status.Backups.Last.Equal(second.Time) || !strings.Contains(status.Text(), "\nlast backup ") {
			t.Errorf("%v\n%s", err, status.Text())
		}
		_ = filepath.WalkDir(location, func(path string, _ os.DirEntry, _ error) error {
			if content, _ := os.ReadFile(path); strings.Contains(string(content), "leeds") || strings.Contains(string(content), "shards") {
				t.Errorf("%s is in the clear", path)
			}
			return nil
		})
		if _, err := OpenArchive(t, location, nil).Find(t.Context(), archive.Choice{}); !errors.Is(err, objstore.ErrKey) {
			t.Errorf("without keys: %v", err)
		}
		oldID, _ := nodes[0].Control().ClusterID(t.Context())
		for _, n := range nodes {
			CloseNode(t, n)
		}

		a := OpenArchive(t, location, keys)
		early := RestoreStandalone(t, RestoreOptionsFor(t, a, archive.Choice{Backup: first.ID}))
		CheckAllPatients(t, []*cluster.Node{early}, people)
		if body, _ := Get(t, early, "later", base.Freshness{}); body != "" {
			t.Errorf("the first backup has %q", body)
		}
		CheckIntegrity(t, early)

		r := RestoreOptionsFor(t, a, archive.Choice{})
		r.Keys = OpenKeyring(t, &KeySource{Versions: []int{7}})
		if err := recovery.Restore(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		one := StartNode(t, NetworkConfig(t, filepath.Dir(r.Dir), "r1", func(c *cluster.Config) { c.Keys, c.Shards = r.Keys, 6 }))
		t.Cleanup(func() { _ = one.Close() })
		if body, _ := Get(t, one, "later", base.Freshness{Level: base.Positioned, Position: position}); body != "later|york" {
			t.Errorf("at a position of the old cluster the second backup has %q", body)
		}
		if id, err := one.Control().ClusterID(t.Context()); err != nil || id == oldID || len(one.Control().Directory.Load().Nodes) != 1 || BackupReport(t, one).Last != nil {
			t.Errorf("cluster %s (%v) after %s, with %+v", id, err, oldID, one.Control().Directory.Load().Nodes)
		}
		restored := []*cluster.Node{one}
		for _, id := range []string{"n1", "n2"} { // names that the old cluster had
			restored = append(restored, Join(t, one, NetworkConfig(t, t.TempDir(), id)))
		}
		Until(t, "the new nodes have all shards", func() bool { return len(LocalShards(restored[1])) == 2 && len(LocalShards(restored[2])) == 2 })
		Settle(t, one)
		CheckAllPatients(t, restored, people)
		CompareAll(t, one)
	})
}

// A shard gets a new base when its log no longer reaches back, its key is old, or its chain is damaged.
func TestBackupTakesNewBases(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		stored := &KeySource{Versions: []int{1}}
		keys, job := OpenKeyring(t, stored), backup.Job{Archive: t.TempDir()}
		n := StartPopulated(t, 200, func(c *cluster.Config) { c.Keys = keys })
		a := OpenArchive(t, job.Archive, keys)
		bases := func(after string, want ...int) {
			t.Helper()
			outcome := TakeBackup(t, n, job)
			r := RestoreOptionsFor(t, a, archive.Choice{Backup: outcome.ID})
			var fresh []int
			for _, s := range r.Moment.Cut.Shards[1:] { // skip the control group, whose log soon outgrows its base
				if strings.Contains(s.Chain, outcome.ID) {
					fresh = append(fresh, int(s.Shard))
				}
			}
			_, findings, err := (&archive.Verifier{Archive: a}).Verify(t.Context(), r.Moment.Backup)
			if !slices.Equal(fresh, want) || len(findings) > 0 || err != nil {
				t.Fatalf("after %s the shards %v got a base, want %v; %v, %v", after, fresh, want, findings, err)
			}
		}
		bases("no backup", 1, 2)
		bases("nothing")

		parts, _ := filepath.Glob(filepath.Join(job.Archive, "*", "shards", "00002-*", "part-000000"))
		if len(parts) != 1 || os.Remove(parts[0]) != nil {
			t.Fatal(parts)
		}
		bases("a part was lost", 2)
		parts, _ = filepath.Glob(filepath.Join(job.Archive, "*", "shards", "00001-*", "part-000000"))
		NoError(t, corruptFile(parts[0]))
		bases("a bit was flipped", 1)

		stored.Versions = []int{1, 2}
		if err := n.ReloadKeys(t.Context()); err != nil {
			t.Fatal(err)
		}
		bases("a new key", 1, 2)

		Until(t, "the run is over", func() bool { // and renews no claim
			n.Table().ShardByID(1).RetainLog(nil)
			Pause(t, 3*n.Config().BackupInterval)
			return n.Table().ShardByID(1).RetainLog(nil) == nil
		})
		for range 10 {
			if _, err := n.Table().ShardByID(1).Propose(t.Context(), record.Command{Kind: record.KindMarker}); err != nil {
				t.Fatal(err)
			}
		}
		if err := n.Table().ShardByID(1).Local().Group().Compactor.Snapshot(); err != nil {
			t.Fatal(err)
		}
		bases("the log was compacted", 1)

		job.Full = true
		bases("it was asked for", 1, 2)
		CheckAllPatients(t, []*cluster.Node{RestoreStandalone(t, RestoreOptionsFor(t, a, archive.Choice{}))}, 200)
	})
}

func TestRejectedBackups(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 2, FastBackups, func(c *cluster.Config) {
			c.Shards, c.Voters = 1, 2
			c.Keys = OpenKeyring(t, &KeySource{Versions: []int{int(c.NodeID[1] - '0')}})
		})
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		for location, want := range map[string]string{t.TempDir(): "all nodes need the same keys", file: "not a directory"} {
			if got := AwaitBackup(t, nodes[0], RequestBackup(t, nodes[0], backup.Job{Archive: location})); !strings.Contains(got.Error, want) {
				t.Errorf("%+v, want %q", got, want)
			}
			err := nodes[1].Backups().SetSchedule(t.Context(), &backup.Schedule{Archive: location, Every: time.Hour, Keep: time.Hour})
			if !errors.As(err, new(*base.RefusedError)) || !strings.Contains(err.Error(), want) {
				t.Errorf("a schedule: %v, want %q", err, want)
			}
		}
		for _, job := range []backup.Job{{Archive: "relative"}, {Archive: "ftp://host/a"}, {Archive: "/a", Rate: 1}} {
			if _, err := nodes[0].Backups().Create(t.Context(), job); !errors.As(err, new(*base.RefusedError)) {
				t.Errorf("%+v: %v", job, err)
			}
		}
	})
}

// A slow backup survives a restart of its node, and keeps its completed bases.
func TestBackupResumes(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, location := StartPopulated(t, 0), t.TempDir()
		for i := range 16 {
			subject := record.Subject(fmt.Sprint("large", i))
			Update(t, n, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: record.Key{Subject: subject, Table: Pictures}, Version: 1, Body: noise(i, 12<<10)}}}, nil
			})
		}
		id := RequestBackup(t, n, backup.Job{Archive: location, Rate: 64 << 10})
		var whole []string
		Until(t, "a base is whole", func() bool {
			whole, _ = filepath.Glob(filepath.Join(location, "*", "shards", "*", "base"))
			return len(whole) > 0
		})
		CloseNode(t, n)
		if done, _ := filepath.Glob(filepath.Join(location, "*", "backups", "*")); len(done) > 0 {
			t.Fatal("the backup ended before the node was closed, so the test shows nothing")
		}
		n = StartNode(t, n.Config())
		defer CloseNode(t, n)
		if got := AwaitBackup(t, n, id); got.ID != id || got.Error != "" {
			t.Fatalf("%+v", got)
		}
		chains, _ := filepath.Glob(filepath.Join(location, "*", "shards", "*"))
		if len(chains) != 3 || !slices.Contains(chains, filepath.Dir(whole[0])) {
			t.Errorf("the archive has %v after %s was whole", chains, whole[0])
		}
	})
}

// A cancelled backup leaves no marker that would prevent pruning.
func TestBackupCancellation(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, job := StartPopulated(t, 1, func(c *cluster.Config) { c.CopyBytesPerSecond = 32 }), backup.Job{Archive: t.TempDir()}
		Update(t, n, "large", record.RequestID{}, func(record.Reader) (record.Mutation, error) { // hours at this rate
			return record.Mutation{Writes: []record.Write{{Key: record.Key{Subject: "large", Table: Pictures}, Version: 1, Body: noise(1, 512<<10)}}}, nil
		})
		id := RequestBackup(t, n, job)
		Until(t, "the backup is under way", func() bool {
			r := BackupReport(t, n)
			return r.Progress != nil && r.Progress.Job != nil && r.Progress.Job.Shards > 0
		})
		if _, err := n.Backups().Create(t.Context(), job); err == nil || !strings.Contains(err.Error(), id+" is being taken") {
			t.Errorf("a second one: %v", err)
		}
		if got, err := n.Backups().Cancel(t.Context()); got != id || err != nil || AwaitBackup(t, n, id).Error != "it was cancelled" {
			t.Fatal(got, err)
		}
		if markers, _ := filepath.Glob(filepath.Join(job.Archive, "*", "jobs", "*")); len(markers) > 0 {
			t.Errorf("markers remain: %v", markers)
		}
	})
}

// A schedule takes backups on time and deletes old ones. While the archive is unreachable, the status reports it and
// the log is kept.
func TestScheduledBackups(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, location := StartPopulated(t, 10), t.TempDir()
		if err := n.Backups().SetSchedule(t.Context(), &backup.Schedule{Archive: location, Every: time.Hour, Keep: 90 * time.Minute}); err != nil {
			t.Fatal(err)
		}
		a, last := OpenArchive(t, location, nil), ""
		var taken []string
		for range 4 {
			Until(t, "the next backup is taken", func() bool {
				r := BackupReport(t, n)
				return r.Last != nil && r.Last.ID != last && r.Job == nil
			})
			last = BackupReport(t, n).Last.ID
			if taken = append(taken, last); len(taken) < 4 {
				if err := n.AdvanceClock(t.Context(), time.Hour); err != nil {
					t.Fatal(err)
				}
			}
		}
		Pause(t, time.Second) // for pruning
		kept, _, err := a.Backups(t.Context())
		if err != nil || len(kept) != 3 || kept[0].ID != taken[1] {
			t.Fatalf("of %v it keeps %+v: %v", taken, kept, err)
		}

		if err := errors.Join(os.Rename(location, location+"-away"), os.WriteFile(location, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		Populate(t, n, 100) // several times what the log keeps
		if err := n.AdvanceClock(t.Context(), 2*time.Minute); err != nil {
			t.Fatal(err)
		}
		behind := func() bool {
			status, _ := n.Status(t.Context())
			return slices.ContainsFunc(status.Problems, func(p placement.Problem) bool { return strings.HasPrefix(p.Text, "nothing is restorable since") })
		}
		Until(t, "the status says that the archive is away", behind)
		if err := errors.Join(os.Remove(location), os.Rename(location+"-away", location)); err != nil {
			t.Fatal(err)
		}
		back := n.Now()
		Until(t, "the archive has caught up", func() bool {
			p := BackupReport(t, n).Progress
			return p != nil && p.Restorable.After(back) && !behind()
		})
		r := RestoreOptionsFor(t, a, archive.Choice{})
		if r.Moment.Backup.ID != last {
			t.Errorf("shipping did not go on from %s, but from %s", last, r.Moment.Backup.ID)
		}
		restored := RestoreStandalone(t, r)
		CheckAllPatients(t, []*cluster.Node{restored}, 100)
		if BackupReport(t, restored).Schedule != nil {
			t.Error("the copy writes to the archive of the live cluster")
		}
	})
}

// The power fails during a restore. No node starts on the partial result, and repeating the restore completes it.
func TestRestoreResumes(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 20
		n, job := StartPopulated(t, people-5), backup.Job{Archive: t.TempDir()}
		early := TakeBackup(t, n, job)
		Populate(t, n, people)
		TakeBackup(t, n, job)
		CloseNode(t, n)
		a := OpenArchive(t, job.Archive, nil)
		r := RestoreOptionsFor(t, a, archive.Choice{})
		disk := &crashing{CrashableFS: storage.NewCrashableMemFS()}
		r.FS = disk
		if err := recovery.Restore(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		if err := recovery.Restore(t.Context(), r); err == nil || !strings.Contains(err.Error(), "not empty") {
			t.Errorf("into a data folder: %v", err)
		}
		other := RestoreOptionsFor(t, a, archive.Choice{Backup: early.ID})
		other.Dir, other.FS = r.Dir, storage.CrashClone(disk.crashes[len(disk.crashes)/2], 100, 1)
		if err := recovery.Restore(t.Context(), other); err == nil || !strings.Contains(err.Error(), "has a part of") {
			t.Errorf("another moment into the same folder: %v", err)
		}
		rejected := 0
		for i := 0; i < len(disk.crashes); i += 1 + len(disk.crashes)/(4**backupRounds) {
			r.FS = disk.crashes[i]
			config := NodeConfig(r.Dir)
			config.NodeID, config.FS = r.NodeID, r.FS
			if done, err := cluster.Start(t.Context(), config); err == nil { // the power failed after the last step
				CheckAllPatients(t, []*cluster.Node{done}, people)
				CloseNode(t, done)
				continue
			} else if !errors.Is(err, datadir.ErrRestoring) {
				t.Fatalf("crash %d: %v", i, err)
			}
			rejected++
			restored := RestoreStandalone(t, r)
			CheckAllPatients(t, []*cluster.Node{restored}, people)
			CheckIntegrity(t, restored)
			CloseNode(t, restored)
			if err := os.RemoveAll(r.Dir); err != nil { // the search index is on the machine's disk
				t.Fatal(err)
			}
		}
		if rejected == 0 {
			t.Errorf("none of %d crashes was in the middle", len(disk.crashes))
		}
	})
}

// A deposed leader finishes its backup after the next leader has read the archive. Shipping then continues from that
// backup.
func TestShippingContinuesFromLateBackup(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, location := StartPopulated(t, 10), t.TempDir()
		if err := n.Backups().SetSchedule(t.Context(), &backup.Schedule{Archive: location, Every: time.Hour, Keep: time.Hour}); err != nil {
			t.Fatal(err)
		}
		a := OpenArchive(t, location, nil)
		// shipped writes people, and returns the archive's newest moment once it includes them.
		shipped := func(people int) archive.Moment {
			Populate(t, n, people)
			written := n.Now()
			Until(t, "the log is shipped", func() bool {
				r := BackupReport(t, n)
				return r.Last != nil && r.Job == nil && r.Progress != nil && r.Progress.Restorable.After(written)
			})
			return RestoreOptionsFor(t, a, archive.Choice{}).Moment
		}
		shipped(10)
		m := shipped(20)
		late := m.Backup
		late.ID, late.Cut = archive.NewID(m.Cut.Time), m.Cut
		if err := a.Cluster(late.Cluster).PutBackup(t.Context(), late); err != nil {
			t.Fatal(err)
		}
		plan, key := BackupReport(t, n).Plan, backup.PlanKey()
		plan.Last = &backup.Outcome{ID: late.ID, Archive: location, Time: late.Time}
		Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			old, _, err := v.Get(key)
			body, failed := json.Marshal(plan)
			return record.Mutation{Writes: []record.Write{{Key: key, Version: old.Version + 1, Body: body}}}, errors.Join(err, failed)
		})
		shipped(25) // a step in progress may have shipped these under the previous backup
		if m = shipped(30); m.Backup.ID != late.ID {
			t.Errorf("the log is shipped behind %s, and the last backup is %s", m.Backup.ID, late.ID)
		}
		CheckAllPatients(t, []*cluster.Node{RestoreStandalone(t, RestoreOptionsFor(t, a, archive.Choice{}))}, 30)
	})
}
