package storage

import (
	"bytes"
	"errors"
	"io"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// damageFile changes one byte of a file, or truncates the file there.
func damageFile(t *testing.T, fs FS, name string, at int, cut bool) {
	t.Helper()
	content, err := ReadFile(fs, name)
	must(t, err)
	if cut {
		content = content[:at]
	} else {
		content[at] ^= 0x10
	}
	must(t, writeFile(fs, name, content))
}

func fileOf(t *testing.T, fs FS, folder, prefix, suffix string) string {
	t.Helper()
	names, err := fs.List(folder)
	must(t, err)
	for _, name := range names {
		if strings.HasPrefix(name, prefix) && strings.HasSuffix(name, suffix) {
			return path.Join(folder, name)
		}
	}
	t.Fatalf("no %s*%s in %v", prefix, suffix, names)
	return ""
}

// interrupted returns a disk holding a store that was not closed cleanly.
func interrupted(t *testing.T) *CrashableFS {
	t.Helper()
	r := openReplica(t, NewCrashableMemFS())
	for i := range uint64(6) {
		_, err := r.shard.ApplyBatch(changes(i*5+1, i*5+5))
		must(t, err)
		r.flush(t)
	}
	must(t, r.store.Log(1).Append(1, entriesFor(1, 1, 50)))
	left := CrashClone(r.fs, 100, 1)
	r.close(t)
	return left
}

// Losing a synced manifest record is corruption, even if it is the last. The unsynced tail may be torn anywhere.
func TestCorruptionIsDistinguishedFromTornWrite(t *testing.T) {
	whole := interrupted(t)
	for _, folder := range []string{StateDir, LogDir} {
		list := fileOf(t, whole, "data/"+folder, "MANIFEST-", "")
		content, err := ReadFile(whole, list)
		must(t, err)
		for at := len(content) - 1; at >= 0; at -= 7 {
			for _, cut := range []bool{false, true} {
				fs := CrashClone(whole, 100, 1)
				damageFile(t, fs, list, at, cut)
				_, err := Open("data", Options{FS: fs})
				var d *DamageError
				if !errors.As(err, &d) || d.Folder != folder || d.File != list {
					t.Fatalf("byte %d of %d of %s, cut %v: %v", at, len(content), list, cut, err)
				}
			}
		}
		fs, longer := CrashClone(whole, 100, 1), listWith(t, content, 200)
		must(t, writeFile(fs, list, longer[:len(longer)-3]))
		openReplica(t, fs).close(t)
	}
}

// Sync markers are removed with their manifests. Each Open creates a manifest, and may reuse the name of one lost in a
// crash.
func TestSyncMarkersAreRemovedWithManifests(t *testing.T) {
	fs := interrupted(t)
	for range 5 {
		openReplica(t, fs).close(t)
	}
	names, err := fs.List("data/log")
	must(t, err)
	if all := " " + strings.Join(names, " "); strings.Count(all, " synced.") != strings.Count(all, " MANIFEST-") {
		t.Errorf("the folder has%s", all)
	}

	const list = "data/log/MANIFEST-999999"
	must(t, writeFile(fs, syncMarkerPrefix(fs, list)+"500", nil))
	must(t, writeFile(manifestMarkerFS{fs}, list, make([]byte, 70)))
	if notes, err := syncMarkers(fs, list); err != nil || len(notes) != 1 || notes[syncMarkerPrefix(fs, list)+"70"] != 70 {
		t.Errorf("notes %v, %v", notes, err)
	}
}

// After a clean shutdown, corruption is detected in the files that are not sstables.
func TestOpenVerifiesShutdownChecksums(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	_, err := r.shard.ApplyBatch(changes(1, 20))
	must(t, err)
	must(t, r.store.Log(1).Append(1, entriesFor(1, 1, 50)))
	r.close(t)
	for _, kind := range []struct{ folder, prefix, suffix string }{
		{"log", "", ".log"}, {"log", "MANIFEST-", ""}, {"state", "MANIFEST-", ""}, {"state", "OPTIONS-", ""},
	} {
		name := fileOf(t, r.fs, "data/"+kind.folder, kind.prefix, kind.suffix)
		content, err := ReadFile(r.fs, name)
		must(t, err)
		for _, at := range []int{0, len(content) / 2, len(content) - 1} {
			fs := CrashClone(r.fs, 100, 1)
			damageFile(t, fs, name, at, false)
			var d *DamageError
			if _, err := Open("data", Options{FS: fs}); !errors.As(err, &d) || d.Folder != kind.folder || d.File != name {
				t.Fatalf("byte %d of %s: %v", at, name, err)
			}
		}
	}
	openReplica(t, CrashClone(r.fs, 100, 1)).close(t) // the intact store still opens
}

// After a crash there are no shutdown checksums. A changed byte in the settings that pebble checks must then be harmless
// or count as corruption, because any other error stops the node.
func TestDamagedOptionsAfterACrash(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	crashed := CrashClone(r.fs, 100, 1)
	r.close(t)
	for _, folder := range []string{StateDir, LogDir} {
		name := fileOf(t, crashed, "data/"+folder, "OPTIONS-", "")
		content, err := ReadFile(crashed, name)
		must(t, err)
		for _, setting := range []string{"  comparer=", "  merger=", "  wal_dir="} {
			start := bytes.Index(content, []byte(setting))
			if start < 0 {
				t.Fatalf("%s has no%s", name, setting)
			}
			detected := false
			for at := start; at <= start+bytes.IndexByte(content[start:], '\n'); at++ {
				fs := CrashClone(crashed, 100, 1)
				damageFile(t, fs, name, at, false)
				s, err := Open("data", Options{FS: fs})
				var d *DamageError
				if err == nil {
					must(t, s.Close())
					continue
				}
				detected = true
				if !errors.As(err, &d) || d.Folder != folder {
					t.Errorf("byte %d of %s: %v", at, name, err)
				}
			}
			if !detected {
				t.Errorf("no change to%s in %s was detected", setting, name)
			}
		}
	}
}

// Log corruption takes precedence, because a caller that sees only state corruption discards the state and trusts the
// log. The state may also be missing, after a crash while both were being moved aside.
func TestDamagedStateHidesNoDamagedLog(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	must(t, r.store.Log(1).Append(1, entriesFor(1, 1, 50)))
	r.close(t)
	log := fileOf(t, r.fs, "data/log", "", ".log")
	content, err := ReadFile(r.fs, log)
	must(t, err)
	damageFile(t, r.fs, log, len(content)-1, false)
	for name, damage := range map[string]func(FS){
		"damaged": func(fs FS) { damageFile(t, fs, fileOf(t, fs, "data/state", "MANIFEST-", ""), 0, false) },
		"missing": func(fs FS) { must(t, fs.RemoveAll("data/state")) },
	} {
		fs := CrashClone(r.fs, 100, 1)
		damage(fs)
		var d *DamageError
		if _, err := Open("data", Options{FS: fs}); !errors.As(err, &d) || d.Folder != LogDir {
			t.Errorf("state is %s: %v", name, err)
		}
	}
}

// Scrub detects a corrupt sstable, and reading it returns an error rather than wrong data.
func TestScrubFindsADamagedTable(t *testing.T) {
	fs := NewCrashableMemFS()
	r := openReplica(t, fs)
	_, err := r.shard.ApplyBatch(changes(1, 40))
	must(t, err)
	r.close(t)
	table := fileOf(t, fs, "data/state", "", ".sst")
	info, err := vfs.FS(fs).Stat(table)
	must(t, err)
	for at := int64(10); at < info.Size(); at += info.Size() / 9 {
		fs := CrashClone(fs, 100, 1)
		damageFile(t, fs, table, int(at), false)
		var reported atomic.Pointer[DamageError]
		s, err := Open("data", Options{FS: fs, Events: Events{Damaged: func(d *DamageError) { reported.Store(d) }}})
		if err == nil {
			err = s.Scrub(t.Context(), nil)
			s.state.Close()
			s.logs.Close()
		}
		var d *DamageError
		if !errors.As(err, &d) || d.Folder != StateDir {
			t.Fatalf("byte %d of %d: %v (told %v)", at, info.Size(), err, reported.Load())
		}
	}
}

// Check fails on a corrupt sstable with or without a corruption callback.
func TestCheckOfADamagedTable(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	_, err := r.shard.ApplyBatch(changes(1, 40))
	must(t, err)
	r.close(t)
	damageFile(t, r.fs, fileOf(t, r.fs, "data/state", "", ".sst"), 50, false)
	if report, err := CheckStore("data", CheckOptions{FS: r.fs}); !errors.Is(err, ErrDamaged) {
		t.Fatalf("%+v, %v", report, err)
	}
}

// listWith returns a manifest extended by records of roughly the given sizes.
func listWith(t *testing.T, list []byte, sizes ...int) []byte {
	t.Helper()
	var longer bytes.Buffer
	w, old := record.NewWriter(&longer), record.NewReader(bytes.NewReader(list), 0)
	for r, err := old.Next(); err == nil; r, err = old.Next() {
		content, err := io.ReadAll(r)
		must(t, err)
		_, err = w.WriteRecord(content)
		must(t, err)
	}
	nextFile := []byte{3, 0xff, 0x7f} // an edit that sets the next file number
	for _, size := range sizes {
		_, err := w.WriteRecord(bytes.Repeat(nextFile, size/len(nextFile)))
		must(t, err)
	}
	must(t, w.Close())
	return longer.Bytes()
}

// withoutPage simulates a lost page by zeroing content from the given offset to the page's end.
func withoutPage(content []byte, from int) []byte {
	const page = 4 << 10
	clear(content[from : (from/page+1)*page])
	return content
}

// Pages reach the disk in any order, so no state of a manifest's unsynced tail counts as corruption.
func TestPowerLossDuringManifestWrite(t *testing.T) {
	whole := interrupted(t)
	for _, folder := range []string{"data/state", "data/log"} {
		fs := CrashClone(whole, 100, 1)
		next := withoutPage(listWith(t, nil, 100<<10, 200), 0) // an unfinished replacement manifest
		must(t, writeFile(fs, folder+"/MANIFEST-999999", next))
		openReplica(t, fs).close(t)

		fs = CrashClone(whole, 100, 1)
		name := fileOf(t, fs, folder, "MANIFEST-", "")
		list, err := ReadFile(fs, name)
		must(t, err)
		must(t, writeFile(fs, name, withoutPage(listWith(t, list, 100<<10), len(list))))
		openReplica(t, fs).close(t)

		fs = CrashClone(whole, 100, 1)
		full := listWith(t, list, blockBytes-len(list)-chunkHeader-3) // no record begins in the last bytes of a block
		must(t, writeFile(fs, name, withoutPage(listWith(t, full, 100<<10), 2*blockBytes)))
		openReplica(t, fs).close(t)
	}
}

// A busy node's manifest grows by 20 MB a day.
func TestCorruptionInLongManifest(t *testing.T) {
	fs := interrupted(t)
	name := fileOf(t, fs, "data/log", "MANIFEST-", "")
	list, err := ReadFile(fs, name)
	must(t, err)
	long := listWith(t, list, 20<<20)
	must(t, writeFile(fs, name, withoutPage(listWith(t, long, 8<<10, 200), len(long))))
	var d *DamageError
	if _, err := Open("data", Options{FS: fs}); !errors.As(err, &d) || d.File != name {
		t.Fatalf("opened with %v", err)
	}
}

// Pebble retries loading table properties in the background, which must not become a busy loop on a corrupt table.
func TestCorruptionCausesNoBusyLoop(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	r.close(t)
	table := fileOf(t, r.fs, "data/state", "", ".sst")
	content, err := ReadFile(r.fs, table)
	must(t, err)
	damageFile(t, r.fs, table, len(content)-250, false)
	const tries = 10
	met, began := make(chan struct{}, tries), time.Now()
	db, err := pebble.Open("data/state", stateOptions(Options{FS: r.fs, Events: Events{BackgroundError: func(error) {
		select {
		case met <- struct{}{}:
		default:
		}
	}}}, nil))
	must(t, err)
	defer db.Close()
	for range tries {
		select {
		case <-met:
		case <-time.After(time.Minute):
			t.Fatal("the damage is not met")
		}
	}
	if took := time.Since(began); took < (tries-1)*failurePause {
		t.Errorf("%d tries in %v", tries, took)
	}
}
