package archive

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"vertebra/cluster/backup/objstore"
	"vertebra/storage/record"
)

// putFullBackups writes a backup with its own chain at each of the given minutes.
func putFullBackups(t *testing.T, c Cluster, minutes ...float64) (backups []Backup) {
	for _, at := range minutes {
		id := NewID(minute(at))
		of := cutAt(newChain(t, c, id, span{11, 12}), 12)
		backups = append(backups, Backup{ID: id, Cluster: c.ID, Cut: Cut{Time: minute(at), Shards: []ShardCut{of}}})
		check(t, c.PutBackup(t.Context(), backups[len(backups)-1]))
	}
	return backups
}

// flipBit corrupts an object without changing its size.
func flipBit(t *testing.T, a *Archive, name string) {
	object := must(a.store.get(t.Context(), name))
	object[len(object)/2] ^= 1
	check(t, overwrite(t.Context(), a, name, object))
}

func checkIntact(t *testing.T, c Cluster, b Backup) {
	t.Helper()
	_, err := c.Backup(t.Context(), b.ID)
	check(t, errors.Join(err, must(c.ReadBack(t.Context(), b.Cut)).Err()))
}

func TestExpired(t *testing.T) {
	c := must(Open(t.TempDir(), nil)).Cluster("c1")
	all := []string{putBackup(t, c, ShardCut{}, 0).ID, putBackup(t, c, ShardCut{}, 10, 21).ID, NewID(minute(15))}
	putBackup(t, c, ShardCut{}, 20)
	for _, id := range []string{all[2], NewID(minute(25))} {
		check(t, c.archive.store.create(t.Context(), c.BackupName(id), []byte("unreadable")))
	}
	for since, want := range map[float64]int{-1: 0, 0: 0, 9: 0, 10: 1, 19: 1, 20: 1, 22: 3, 1000: 3} {
		if got := must(c.Survey(t.Context(), minute(since))).Expired; !slices.Equal(got, all[:want]) {
			t.Errorf("since minute %v: got %v, want %v", since, got, all[:want])
		}
	}
}

func TestPruneKeepsTheLastGoodBackup(t *testing.T) {
	for _, object := range []string{"/part-000000", "/base", "/log-000000000000000b-000000000000000c"} {
		c, retention := must(Open(t.TempDir(), nil)).Cluster("c1"), Retention{Since: minute(15)}
		backups := putFullBackups(t, c, 0, 10)
		flipBit(t, c.archive, c.Chain(backups[1].Shards[0].Chain).folder+object)
		if _, err := c.Prune(t.Context(), retention); !errors.Is(err, ErrNotPruned) {
			t.Errorf("with a corrupt %s: %v", object, err)
		}
		checkIntact(t, c, backups[0])
		putFullBackups(t, c, 20)
		if pruned := must(c.Prune(t.Context(), retention)); !slices.Equal(pruned.Backups, []string{backups[0].ID}) {
			t.Errorf("after a good backup: %+v", pruned)
		}
	}
}

// One request at a time gets a wrong response, until every request of Prune has had its turn. Then all reads of the
// backup do, and then all listings.
func TestPruneSurvivesWrongResponses(t *testing.T) {
	a, store := openFaulty(t)
	c := a.Cluster("c1")
	backups, job := putFullBackups(t, c, 0, 10), NewID(minute(20))
	check(t, c.PutJob(t.Context(), job))
	running := newChain(t, c, job)
	prune := func(wrong func(name string) bool) {
		store.get = func(ctx context.Context, name string) ([]byte, error) {
			if wrong(name) {
				return nil, objstore.ErrMissing
			}
			return store.Store.Get(ctx, name)
		}
		store.list = func(ctx context.Context, folder, after string) ([]objstore.Item, error) {
			items, err := store.Store.List(ctx, folder, after)
			if wrong(folder) && len(items) > 0 {
				items = items[1:]
			}
			return items, err
		}
		_, _ = c.Prune(t.Context(), Retention{Since: minute(5)}) // it may fail, but must not delete
		store.get, store.list = nil, nil
		checkIntact(t, c, backups[0])
		checkIntact(t, c, backups[1])
		must(running.Contents(t.Context()))
	}
	var requests atomic.Int32
	for turn := int32(0); turn <= requests.Swap(0); turn++ {
		prune(func(string) bool { return requests.Add(1) == turn })
	}
	prune(func(name string) bool { return name == c.BackupName(backups[0].ID) })
	prune(func(name string) bool { return strings.HasSuffix(name, "/backups") })
}

// Nodes that cannot delete leave their job markers behind, which must not protect failed jobs for ever.
func TestPruneRemovesAbandonedJobs(t *testing.T) {
	ctx, c, failed := t.Context(), must(Open(t.TempDir(), nil)).Cluster("c1"), NewID(noon)
	partial, done := newChain(t, c, failed), putFullBackups(t, c, 120)[0]
	check(t, errors.Join(c.PutJob(ctx, failed), c.PutJob(ctx, done.ID)))
	if _, err := c.Prune(ctx, Retention{Guard: func(context.Context) error { return ErrSuperseded }}); err == nil {
		t.Error("the guard was ignored")
	}
	must(partial.Contents(ctx))
	must(c.Prune(ctx, Retention{}))
	if _, err := partial.Contents(ctx); !errors.Is(err, objstore.ErrMissing) || len(must(c.ids(ctx, "jobs"))) > 0 {
		t.Errorf("the chain: %v; markers: %v", err, must(c.ids(ctx, "jobs")))
	}
	checkIntact(t, c, done)
	if !slices.ContainsFunc(must(c.archive.store.list(ctx, c.ID)), func(i objstore.Item) bool { return i.Name == "jobs" }) {
		t.Error("the jobs directory was removed, and NFS clients would cache its absence")
	}
}

func TestProtectionsStayUntilEveryBackupIsLater(t *testing.T) {
	c := must(Open(t.TempDir(), nil)).Cluster("c1")
	putFullBackups(t, c, 0, 200, 400)
	previous := ""
	for _, at := range []float64{10, 190, 210, 410} {
		some := []record.Protection{{Subject: "p", Index: uint64(at), Time: minute(at)}}
		must(c.PutProtections(t.Context(), previous, some))
		previous = must(c.PutProtections(t.Context(), previous, some)) // a retry
	}
	recorded := func() (indexes []uint64) {
		for _, p := range must(c.Protections(t.Context(), minute(0), nil, func(error) {})) {
			indexes = append(indexes, p.Index)
		}
		return indexes
	}
	for _, step := range []struct {
		since float64
		want  []uint64
	}{
		{100, []uint64{10, 190, 210, 410}},
		{200, []uint64{190, 210, 410}}, // a leader's clock may have been behind at minute 190
		{400, []uint64{410}},
	} {
		must(c.Prune(t.Context(), Retention{Since: minute(step.since)}))
		if got := recorded(); !slices.Equal(got, step.want) {
			t.Errorf("since minute %v: got %v, want %v", step.since, got, step.want)
		}
		must(c.Protections(t.Context(), minute(step.since), nil, func(err error) { t.Errorf("a pruned object is missed: %v", err) }))
	}
}

func TestALostObjectOfProtectionsIsReported(t *testing.T) {
	for how, lose := range map[string]func(Cluster, string){
		"corrupt": func(c Cluster, name string) { flipBit(t, c.archive, name) },
		"missing": func(c Cluster, name string) { check(t, c.archive.store.remove(t.Context(), name)) },
	} {
		c, previous := must(Open(t.TempDir(), nil)).Cluster("c1"), ""
		backup := putFullBackups(t, c, 0)[0]
		for _, at := range []float64{1, 2} {
			previous = must(c.PutProtections(t.Context(), previous, []record.Protection{{Subject: "p", Time: minute(at)}}))
		}
		lose(c, must(c.protectionNames(t.Context(), "", minute(1).Equal))[0])
		skipped := 0
		if found := must(c.Protections(t.Context(), minute(0), nil, func(error) { skipped++ })); len(found) != 1 || skipped != 1 {
			t.Errorf("%s: found %d, and skipped %d", how, len(found), skipped)
		}
		if _, findings, err := (&Verifier{Archive: c.archive}).Verify(t.Context(), backup); err != nil || len(findings) != 1 {
			t.Errorf("%s: a verification finds %v: %v", how, findings, err)
		}
	}
}

func TestARetiredKeyOfEarlierProtectionsRaisesNoAlarm(t *testing.T) {
	dir := t.TempDir()
	before := must(Open(dir, keys(1, "a"))).Cluster("c1")
	must(before.PutProtections(t.Context(), "", []record.Protection{{Subject: "p", Time: minute(10)}}))
	for since, want := range map[float64]int{9: 1, 11: 0} {
		skipped := 0
		must(must(Open(dir, keys(2, "b"))).Cluster("c1").Protections(t.Context(), minute(since), nil, func(error) { skipped++ }))
		if skipped != want {
			t.Errorf("since minute %v: %d objects are reported, want %d", since, skipped, want)
		}
	}
}
