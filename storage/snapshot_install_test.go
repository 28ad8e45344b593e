package storage

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// watchedDisk is a disk that calls a function before each operation that changes it.
type watchedDisk struct {
	*CrashableFS
	watch atomic.Pointer[func(errorfs.Op) error]
}

func (d *watchedDisk) wrapped() FS {
	return onto(d.CrashableFS, errorfs.Wrap(d.CrashableFS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if watch := d.watch.Load(); watch != nil && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return (*watch)(op)
		}
		return nil
	})))
}

// powerCuts runs do, and returns what a power cut before each of its operations on the disk would leave. If
// atMarker is not nil, it is called as the marker of an installation appears.
func (d *watchedDisk) powerCuts(seed uint64, do, atMarker func()) (left []*CrashableFS) {
	var mu sync.Mutex
	watch := func(op errorfs.Op) error {
		if atMarker != nil && placesMarker(op) {
			atMarker()
		}
		mu.Lock()
		defer mu.Unlock()
		n := seed + uint64(len(left))
		left = append(left, CrashClone(d.CrashableFS, int(n%3*50), n))
		return nil
	}
	d.watch.Store(&watch)
	do()
	d.watch.Store(nil)
	mu.Lock()
	defer mu.Unlock()
	return left
}

// replacement is a receiver that has all layers of a shard, and has yet to install them. The source has split the shard
// since the receiver's state, so half of that must go. The receiver also has a shard that must not change.
type replacement struct {
	disk          *watchedDisk
	to            *replica
	importer      *Importer
	before, after map[string]string
}

func newReplacement(t *testing.T, seed uint64) *replacement {
	from := newSplitRun(t, seed)
	r := &replacement{disk: &watchedDisk{CrashableFS: newDisk(seed)}}
	r.to = openOn(t, r.disk.wrapped())
	completeDirectory(t, r.to.store)
	from.work(60)
	_, err := r.to.shard.ApplyBatch(from.log)
	must(t, errors.Join(err, r.to.shard.SetLocal("note", []byte("old"))))
	control, err := r.to.store.Shard(0, record.ControlSlot, record.ControlSlot)
	must(t, err)
	_, err = control.Apply(1, 1, []record.Command{versionWrite(record.ControlPrefix+"neighbour", 1)})
	must(t, errors.Join(err, r.to.store.Flush()))
	compact(t, from.split.store, allKeys())
	from.halve(1, 2)
	for range 2 {
		must(t, from.split.store.Flush())
		from.work(60)
	}
	r.before = sharedContents(t, r.to)
	r.after = contentsIn(t, from.split.store, replicatedSpans(1, from.split.shard.Bounds())...)
	maps.Copy(r.after, contentsIn(t, r.to.store, replicatedSpans(0, control.Bounds())...))
	r.importer = receiveLayers(t, from.split.shard, r.to.store)
	return r
}

func (r *replacement) commit() error {
	_, err := r.importer.Commit(map[string][]byte{"note": []byte("new")})
	return err
}

// reopen opens a disk, and reports whether it has the new state. It must otherwise have the old one.
func (r *replacement) reopen(t *testing.T, disk FS) (installed bool) {
	t.Helper()
	s, err := Open("data", Options{FS: disk, CacheBytes: 1 << 20, MemTableBytes: 1 << 20})
	must(t, err)
	defer func() { must(t, s.Close()) }()
	shard, err := s.Replica(1, Bounds{High: record.Slots - 1})
	must(t, err)
	note, err := shard.Local("note")
	must(t, err)
	want := r.before
	if installed = string(note) == "new"; installed {
		want = r.after
	}
	sameContents(t, sharedContents(t, &replica{store: s}), want)
	_, err = s.Check(CheckOptions{OnFinding: func(f Finding) { t.Error(f) }})
	must(t, err)
	return installed
}

// A power cut at any step of an installation, or of its repetition, leaves the whole old state or the whole new one.
func TestPowerCutAtEachStepOfAnInstallation(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.Size(2, 12)) {
		r := newReplacement(t, seed)
		var atMarker func()
		if seed%3 == 1 { // as a rewrite does; pebble then queues the first steps behind a memtable
			atMarker = func() { must(t, r.to.store.state.RangeKeyDelete(allKeys().low, allKeys().high, pebble.NoSync)) }
		}
		if seed%3 == 0 { // and here the last step
			atMarker = func() { must(t, r.to.shard.SetLocal("late", nil)) }
		}
		cuts := r.disk.powerCuts(seed, func() { must(t, r.commit()) }, atMarker)
		if !r.reopen(t, on(CrashClone(r.disk.CrashableFS, 0, seed))) {
			t.Fatalf("seed %d: Commit has returned, but is not durable", seed)
		}
		r.to.close(t)
		var marked []*CrashableFS
		installed := 0
		for _, cut := range cuts {
			if _, err := cut.Stat("data/import/shard-1/" + markerName); err == nil {
				marked = append(marked, CrashClone(cut, 100, seed))
			}
			if r.reopen(t, on(cut)) {
				installed++
			}
		}
		t.Logf("seed %d: of %d power cuts, %d left a marker and %d the new state", seed, len(cuts), len(marked), installed)
		if len(marked) < 20 || installed <= len(marked) || installed == len(cuts) {
			t.Fatal("the power was not cut at every stage")
		}
		again := &watchedDisk{CrashableFS: marked[len(marked)/2]}
		if _, err := Open("data", Options{FS: again.wrapped(), ReadOnly: true}); !errors.Is(err, ErrInstalling) {
			t.Errorf("seed %d: opening half a shard read-only: %v", seed, err)
		}
		cuts = again.powerCuts(seed, func() { r.reopen(t, again.wrapped()) }, nil)
		for n := int(seed); n < len(cuts); n += testenv.Size(5, 1) {
			if !r.reopen(t, on(cuts[n])) {
				t.Fatalf("seed %d: the old state is back after a second power cut", seed)
			}
		}
	}
}

func placesMarker(op errorfs.Op) bool {
	return op.Kind == errorfs.OpRename && strings.Contains(op.Path, markerName)
}

// isIngestion reports whether an operation links a table into the database.
func isIngestion(op errorfs.Op) bool {
	return op.Kind == errorfs.OpLink && strings.HasSuffix(op.Path, ".link")
}

func TestNothingReadsHalfAShard(t *testing.T) {
	r := newReplacement(t, 0)
	defer r.to.close(t)
	shard, at := r.to.shard, r.to.shard.AppliedIndex()
	old, err := shard.View(at)
	must(t, err)
	defer old.Close()
	want, err := old.Checksum(0, record.Slots-1)
	must(t, err)
	lazy, err := shard.LazyView(at)
	must(t, err)
	defer lazy.Close()
	backup := snapshotOf(t, shard)
	defer backup.Close()
	ingested := 0
	watch := func(op errorfs.Op) error {
		if !isIngestion(op) {
			return nil
		}
		if ingested++; ingested == 1 { // as if the view's goroutine then paused until the end
			must(t, lazy.own.open(shard.store))
		}
		if _, err := shard.View(at); !errors.Is(err, record.ErrCollected) {
			t.Errorf("a view during the installation: %v", err)
		}
		if _, err := shard.Snapshot(); !errors.Is(err, ErrNotApplied) {
			t.Errorf("a snapshot during the installation: %v", err)
		}
		layers, err := shard.Layers()
		must(t, err)
		defer layers.Close()
		if _, err := layers.Manifest(t.Context()); !errors.Is(err, ErrNotApplied) {
			t.Errorf("layers during the installation: %v", err)
		}
		return nil
	}
	r.disk.watch.Store(&watch)
	must(t, r.commit())
	if err := lazy.checkOpened(); !errors.Is(err, record.ErrCollected) || ingested == 0 {
		t.Errorf("a view whose iterator was created during the installation: %v", err)
	}
	if got, err := old.Checksum(0, record.Slots-1); err != nil || got != want {
		t.Errorf("an open view has changed: %v", err)
	}
	restored := openOn(t, NewMemFS())
	defer restored.close(t)
	transferInOnePass(t, backup, restored.store)
	for key, value := range sharedContents(t, restored) {
		if r.before[key] != value {
			t.Fatal("an open snapshot has changed")
		}
	}
}

func TestAFailedInstallation(t *testing.T) {
	for name, c := range map[string]struct {
		fails   func(errorfs.Op) bool
		halfway bool
	}{
		"of the marker":   {fails: placesMarker},
		"of an ingestion": {fails: func(op errorfs.Op) bool { return isIngestion(op) || isTableCreation(op) }, halfway: true},
		"of the marker's removal": {
			fails:   func(op errorfs.Op) bool { return op.Kind == errorfs.OpRemove && strings.HasSuffix(op.Path, markerName) },
			halfway: true,
		},
	} {
		r := newReplacement(t, 0)
		watch := func(op errorfs.Op) error {
			if c.fails(op) {
				return syscall.EIO
			}
			return nil
		}
		r.disk.watch.Store(&watch)
		err := r.commit()
		r.disk.watch.Store(nil)
		if !errors.Is(err, syscall.EIO) || errors.Is(err, ErrInstalling) != c.halfway {
			t.Fatalf("a failure %s: %v", name, err)
		}
		if c.halfway {
			store := r.to.store
			_, importErr := store.Import(r.importer.manifest)
			_, applyErr := r.to.shard.Apply(1<<20, 1, nil)
			for _, err := range []error{
				importErr, applyErr, r.importer.Abort(), store.DropShard(1), store.DiscardImports(nil), store.Copy("copy"),
			} {
				if !errors.Is(err, ErrInstalling) {
					t.Errorf("after a failure %s, the store allows a change: %v", name, err)
				}
			}
		}
		r.to.close(t)
		if r.reopen(t, r.disk.wrapped()) != c.halfway {
			t.Errorf("after a failure %s, the store has the wrong state", name)
		}
	}
}

// isTableCreation reports whether an operation creates a table of the state, as an ingestion does that cannot link one.
func isTableCreation(op errorfs.Op) bool {
	return op.Kind == errorfs.OpCreate && strings.Contains(op.Path, StateDir) && strings.HasSuffix(op.Path, ".sst")
}

func FuzzDecodeInstallation(f *testing.F) {
	part := spaceSpan(spacePosting, 1)
	m := &Manifest{Shard: 1, Index: 9, Layered: true, Expunged: 4, Parts: []PartInfo{{Bytes: 1, low: part.low, high: part.high}}}
	marker := (&installation{manifest: m, former: &shardMeta{index: 3}, notes: map[string][]byte{"a": {1}}}).encode()
	f.Add(marker[:len(marker)-trailerBytes])
	f.Fuzz(func(t *testing.T, b []byte) {
		job, err := new(Store).decodeInstallation(appendChecksum(b[:len(b):len(b)]))
		if err != nil {
			return
		}
		stackLayers(job.manifest.Parts)
		if _, err := new(Store).decodeInstallation(job.encode()); err != nil {
			t.Errorf("the marker cannot be read back: %v", err)
		}
	})
}

// Snapshots are requested while the replica installs a copy and an erasure rewrites the store. Pebble must not panic.
func TestSnapshotsDuringAnInstallation(t *testing.T) {
	for round := range uint64(testenv.Size(16, 80)) {
		r := newReplacement(t, round%8)
		for _, scheduler := range r.to.store.schedulers {
			scheduler.rewriting.Store(true)
		}
		ctx, stop := context.WithCancel(t.Context())
		var disturbing sync.WaitGroup
		repeat := func(step func() error) {
			disturbing.Go(func() {
				for ctx.Err() == nil {
					if err := step(); err != nil && !errors.Is(err, ErrNotApplied) && ctx.Err() == nil {
						t.Error(err)
						return
					}
				}
			})
		}
		repeat(func() error { return rewriteSpan(ctx, r.to.store.state, allKeys()) })
		for range 4 {
			repeat(func() error {
				snapshot, err := r.to.shard.Snapshot()
				if err != nil {
					return err
				}
				return snapshot.Close()
			})
		}
		err := r.commit()
		stop()
		disturbing.Wait()
		must(t, err)
		sameContents(t, sharedContents(t, r.to), r.after)
		r.to.close(t)
	}
}
