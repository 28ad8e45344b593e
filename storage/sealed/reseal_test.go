package sealed_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"vertebra/storage/sealed"
)

// A new key version takes effect at once. Reseal converts old files, including small ones that are open for writing,
// after which the old version can be removed.
func TestRotation(t *testing.T) {
	below, source := vfs.NewMem(), &text{key(1, "one")}
	must(t, below.MkdirAll("d/e", 0o700))
	keys, err := sealed.OpenKeyring(t.Context(), source)
	must(t, err)
	fs := sealed.New(below, keys, sealed.Options{})
	write(t, fs, "d/a", "first")
	write(t, fs, "d/e/b", strings.Repeat("second", 100_000))
	open, err := fs.Create("d/log", vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = io.WriteString(open, "begun, ")
	must(t, errors.Join(err, open.Sync()))
	large, err := fs.Create("d/large", vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = large.Write(make([]byte, 5<<20))
	must(t, err)
	reader, err := fs.Open("d/e/b")
	must(t, err)

	source.lines += key(2, "two")
	must(t, keys.Reload(t.Context(), []sealed.Version{1}))
	write(t, fs, "d/c", "third")
	expectUsage(t, fs, map[sealed.Version]int{1: 4, 2: 1})
	o := sealed.ResealOptions{Dirs: []string{"d"}, TempPath: "draft"}
	if left, err := fs.Reseal(t.Context(), o); err != nil || left != 1 {
		t.Fatalf("%d left, %v", left, err)
	}
	expectUsage(t, fs, map[sealed.Version]int{1: 1, 2: 4})
	must(t, large.Close())
	_, err = io.WriteString(open, "more")
	must(t, errors.Join(err, open.Sync(), open.Close()))
	if left, err := fs.Reseal(t.Context(), o); err != nil || left != 0 {
		t.Fatalf("%d left, %v", left, err)
	}
	expectUsage(t, fs, map[sealed.Version]int{2: 5})
	if b, err := io.ReadAll(reader); err != nil || len(b) != 600_000 || string(b[:6]) != "second" {
		t.Fatalf("who read meanwhile got %d bytes, %v", len(b), err)
	}
	must(t, reader.Close())

	source.lines = key(2, "two")
	if err := keys.Reload(t.Context(), []sealed.Version{1}); !errors.Is(err, sealed.ErrVersionMissing) {
		t.Fatalf("a version that is needed went: %v", err)
	}
	must(t, keys.Reload(t.Context(), []sealed.Version{2}))
	for name, want := range map[string]string{"d/a": "first", "d/c": "third", "d/log": "begun, more"} {
		if got := read(t, fs, name); got != want {
			t.Fatalf("%s reads %q", name, got)
		}
	}
	if names, err := below.List(""); err != nil || len(names) != 1 {
		t.Fatalf("left: %v, %v", names, err)
	}
}

func expectUsage(t *testing.T, fs *sealed.FS, want map[sealed.Version]int) {
	t.Helper()
	u, err := fs.Usage("d")
	must(t, err)
	if len(u.Files) != len(want) || u.Plain > 0 || len(u.Damaged) > 0 || len(u.Missing) > 0 {
		t.Fatalf("usage %+v, want %v", u, want)
	}
	for v, n := range want {
		if u.Files[v] != n {
			t.Fatalf("usage %+v, want %v", u, want)
		}
	}
}

// With Adopt, unencrypted files are readable until Reseal has encrypted them all.
func TestAdoption(t *testing.T) {
	below, keys := vfs.NewMem(), keyring(t, key(1, "one"))
	must(t, below.MkdirAll("d", 0o700))
	write(t, below, "d/short", "plain")
	write(t, below, "d/long", strings.Repeat("plain", 100))
	fs := sealed.New(below, keys, sealed.Options{AllowUnencrypted: true})
	for _, name := range []string{"d/short", "d/long"} {
		before := read(t, below, name)
		if info, err := fs.Stat(name); err != nil || read(t, fs, name) != before || info.Size() != int64(len(before)) {
			t.Fatalf("%s: %v", name, err)
		}
	}
	if left, err := fs.Reseal(t.Context(), sealed.ResealOptions{Dirs: []string{"d"}, TempPath: "draft"}); err != nil || left != 0 {
		t.Fatalf("%d left, %v", left, err)
	}
	if _, err := sealed.Check(below, keys, false, "d"); err != nil {
		t.Fatal(err)
	}
	strict := sealed.New(below, keys, sealed.Options{})
	if read(t, strict, "d/short") != "plain" || strings.Contains(read(t, below, "d/long"), "plain") {
		t.Fatal("the files are not what they were, or are not encrypted")
	}
}

// After Reseal, a log that recycled a longer file continues at the correct offset.
func TestResealOfReusedLog(t *testing.T) {
	below, source := vfs.NewMem(), &text{key(1, "one")}
	must(t, below.MkdirAll("d", 0o700))
	keys, err := sealed.OpenKeyring(t.Context(), source)
	must(t, err)
	fs := sealed.New(below, keys, sealed.Options{})
	write(t, fs, "d/1.log", strings.Repeat("x", 1000))
	log, err := fs.ReuseForWrite("d/1.log", "d/2.log", vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = io.WriteString(log, "before, ")
	must(t, errors.Join(err, log.Sync()))
	source.lines += key(2, "two")
	must(t, keys.Reload(t.Context(), nil))
	if left, err := fs.Reseal(t.Context(), sealed.ResealOptions{Dirs: []string{"d"}, TempPath: "draft"}); err != nil || left != 0 {
		t.Fatalf("%d left, %v", left, err)
	}
	_, err = io.WriteString(log, "after")
	must(t, errors.Join(err, log.Sync(), log.Close()))
	if got := read(t, fs, "d/2.log"); got != "before, after" {
		t.Fatalf("the log has %d bytes and begins with %.13q", len(got), got)
	}
}

// brokenFolders is a file system that fails to open or sync directories.
type brokenFolders struct {
	vfs.FS
	open, sync error
}

// OpenDir implements vfs.FS.
func (f *brokenFolders) OpenDir(name string) (vfs.File, error) {
	dir, err := f.FS.OpenDir(name)
	return brokenFolder{dir, f.sync}, errors.Join(err, f.open)
}

type brokenFolder struct {
	vfs.File
	sync error
}

// Sync implements vfs.File.
func (f brokenFolder) Sync() error { return errors.Join(f.sync, f.File.Sync()) }

// After a directory error in Reseal, writes still reach the named file. If the rename may not be durable, later syncs
// fail.
func TestResealInABrokenFolder(t *testing.T) {
	broken := errors.New("input/output error")
	for _, c := range []struct {
		name   string
		folder brokenFolders
		synced error
	}{
		{"not opened", brokenFolders{open: broken}, nil},
		{"not synced", brokenFolders{sync: broken}, broken},
	} {
		t.Run(c.name, func(t *testing.T) {
			below, source := &brokenFolders{FS: vfs.NewMem()}, &text{key(1, "one")}
			must(t, below.MkdirAll("d", 0o700))
			keys, err := sealed.OpenKeyring(t.Context(), source)
			must(t, err)
			fs := sealed.New(below, keys, sealed.Options{})
			list, err := fs.Create("d/list", vfs.WriteCategoryUnspecified)
			must(t, err)
			_, err = io.WriteString(list, "before, ")
			must(t, errors.Join(err, list.Sync()))
			source.lines += key(2, "two")
			must(t, keys.Reload(t.Context(), nil))
			below.open, below.sync = c.folder.open, c.folder.sync
			if _, err := fs.Reseal(t.Context(), sealed.ResealOptions{Dirs: []string{"d"}, TempPath: "draft"}); !errors.Is(err, broken) {
				t.Errorf("resealed with %v", err)
			}
			_, err = io.WriteString(list, "after")
			must(t, err)
			if err := list.Sync(); !errors.Is(err, c.synced) {
				t.Errorf("synced with %v, want %v", err, c.synced)
			}
			must(t, list.Close())
			if got := read(t, fs, "d/list"); got != "before, after" {
				t.Errorf("the file is %q", got)
			}
		})
	}
}

// Reseal must report a rename that may not be durable, because the old key may still be needed after a power loss.
func TestResealOfAClosedFileInABrokenFolder(t *testing.T) {
	broken := errors.New("input/output error")
	below, source := &brokenFolders{FS: vfs.NewMem()}, &text{key(1, "one")}
	must(t, below.MkdirAll("d", 0o700))
	keys, err := sealed.OpenKeyring(t.Context(), source)
	must(t, err)
	fs := sealed.New(below, keys, sealed.Options{})
	write(t, fs, "d/table", "contents")
	source.lines += key(2, "two")
	must(t, keys.Reload(t.Context(), nil))
	below.sync = broken
	if _, err := fs.Reseal(t.Context(), sealed.ResealOptions{Dirs: []string{"d"}, TempPath: "draft"}); !errors.Is(err, broken) {
		t.Errorf("resealed with %v", err)
	}
	if got := read(t, fs, "d/table"); got != "contents" {
		t.Errorf("the file is %q", got)
	}
}

// Reseal skips files created under a key that was added after it started.
func TestResealWhileKeysChangeAgain(t *testing.T) {
	below, source := vfs.NewMem(), &text{key(1, "one")}
	must(t, below.MkdirAll("d", 0o700))
	keys, err := sealed.OpenKeyring(t.Context(), source)
	must(t, err)
	fs := sealed.New(below, keys, sealed.Options{})
	write(t, fs, "d/a", "first")
	write(t, fs, "d/b", "first")
	source.lines += key(2, "two")
	must(t, keys.Reload(t.Context(), nil))
	var done int
	_, err = fs.Reseal(t.Context(), sealed.ResealOptions{Dirs: []string{"d"}, TempPath: "draft", OnFile: func() { done++ },
		Pace: func(context.Context, int) error {
			if keys.Newest() == 2 {
				source.lines += key(3, "three")
				must(t, keys.Reload(t.Context(), nil))
				write(t, fs, "d/b", "second")
			}
			return nil
		}})
	must(t, err)
	if done != 1 {
		t.Errorf("%d files were written anew, want 1", done)
	}
}

// Reseal does not disturb files that are concurrently created, removed or renamed.
func TestResealWithConcurrentChanges(t *testing.T) {
	below, source := vfs.NewMem(), &text{key(1, "one")}
	must(t, below.MkdirAll("d", 0o700))
	keys, err := sealed.OpenKeyring(t.Context(), source)
	must(t, err)
	fs := sealed.New(below, keys, sealed.Options{})
	write(t, fs, "d/x", "x")
	source.lines += key(2, "two")
	must(t, keys.Reload(t.Context(), nil))
	var resealing sync.WaitGroup
	over := make(chan struct{})
	resealing.Go(func() {
		for {
			if _, err := fs.Reseal(t.Context(), sealed.ResealOptions{Dirs: []string{"d"}, TempPath: "draft"}); err != nil {
				t.Error(err)
				return
			}
			select {
			case <-over:
				return
			default:
			}
		}
	})
	old := sealed.New(below, keyring(t, key(1, "one")), sealed.Options{}) // makes files for Reseal to find
	for i := range 300 {
		content := strings.Repeat("abc", i)
		write(t, old, "elsewhere", content)
		must(t, fs.Rename("elsewhere", "d/a"))
		must(t, fs.Link("d/a", "d/b"))
		if read(t, fs, "d/b") != content || read(t, fs, "d/a") != content {
			t.Fatal("a file is not what was written")
		}
		must(t, fs.Remove("d/a"))
		must(t, fs.Remove("d/b"))
		if names, err := fs.List("d"); err != nil || len(names) != 1 {
			t.Fatalf("round %d: %v, %v", i, names, err)
		}
	}
	close(over)
	resealing.Wait()
}
