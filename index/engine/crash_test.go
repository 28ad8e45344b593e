package engine

import (
	"os"
	"sync"
	"testing"
	"time"
)

// After a crash, replaying from the persisted position restores the updates and deletions that bleve held only in
// memory.
func TestCrashBetweenBatchAndDisk(t *testing.T) {
	dir, onDisk, release := t.TempDir(), make(chan uint64, 1), make(chan struct{})
	var once sync.Once
	e := open(t, Options{Dir: dir, BatchInterval: time.Millisecond, OnPersisted: func(_ uint16, index uint64) {
		// Blocking this callback blocks bleve's persister, so later batches stay in memory.
		once.Do(func() { onDisk <- index; <-release })
	}})
	defer close(release)
	log := []entry{
		{Shard: 1, Index: 1, ID: "kept", Profile: 1, Document: named("smith", "19700314")},
		{Shard: 1, Index: 2, ID: "changed", Profile: 1, Document: named("smith", "19700314")},
		{Shard: 1, Index: 3, ID: "deleted", Profile: 1, Document: named("smith", "19700314")},
		{Shard: 1, Index: 4, ID: "changed", Profile: 1, Document: named("jones", "19700314")},
		{Shard: 1, Index: 5, ID: "deleted", Profile: 1},
		{Shard: 1, Index: 6, ID: "new", Profile: 1, Document: named("smith", "19700314")},
	}
	feed(t, e, log[:3]...)
	if got := <-onDisk; got != 3 {
		t.Fatalf("%d on disk, want 3", got)
	}
	feed(t, e, log[3:]...)
	waitUntil(t, func() bool { return e.Indexed(1) == 6 && e.Lag().Queued == 0 })
	wantFound(t, found(t, e, []uint16{1}, is(family, "smith")), "1/kept", "1/new")

	crashed := t.TempDir()
	if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	again := open(t, Options{Dir: crashed})
	if got := again.Indexed(1); got != 3 {
		t.Fatalf("indexed %d after the crash, want 3", got)
	}
	feed(t, again, log[again.Indexed(1):]...)
	wantFound(t, found(t, again, []uint16{1}, is(family, "jones")), "1/changed")
	flush(t, again)
	wantFound(t, found(t, again, []uint16{1}, is(family, "smith")), "1/kept", "1/new")
	wantFound(t, found(t, again, []uint16{1}, is(family, "jones")), "1/changed")
	if got := again.Metrics().Documents; got != 3 {
		t.Errorf("%d documents, want 3", got)
	}
}

// waitUntil polls a condition that the engine's goroutines bring about.
func waitUntil(t testing.TB, holds func() bool) {
	t.Helper()
	deadline, tick := time.After(30*time.Second), time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatal("still not so after 30 s")
		}
	}
}
