package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// noticingFS calls a hook for each created file.
type noticingFS struct {
	FS
	made func(name string)
}

func (f noticingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f.made(name)
	return f.FS.Create(name, category)
}

// The lock is held until Close has written the checksums. Otherwise they could describe files that a second process is
// modifying, which would look corrupt after a crash.
func TestLockIsHeldUntilCloseCompletes(t *testing.T) {
	disk, ended := NewMemFS(), false
	s, err := Open("data", Options{FS: noticingFS{disk, func(name string) {
		if !strings.HasPrefix(name, "data/"+sumsFile) {
			return
		}
		ended = true
		for _, readOnly := range []bool{false, true} {
			if _, err := Open("data", Options{FS: disk, ReadOnly: readOnly}); !errors.Is(err, ErrInUse) {
				t.Errorf("opened while its checksums are written, read-only %v: %v", readOnly, err)
			}
		}
	}}})
	must(t, err)
	must(t, s.Close())
	if !ended {
		t.Error("no checksums were written")
	}
	s, err = Open("data", Options{FS: disk})
	must(t, err)
	must(t, s.Close())
}

// Other local users cannot read the store, regardless of the umask.
func TestStoreIsPrivateToOwner(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(dir, Options{})
	must(t, err)
	must(t, s.Close())
	for _, folder := range []string{StateDir, LogDir} {
		info, err := os.Stat(filepath.Join(dir, folder))
		must(t, err)
		if others := info.Mode().Perm() & 0o077; others != 0 {
			t.Errorf("%s: others may do %o", folder, others)
		}
	}
}

// Open rejects a backup that was copied over its original directory.
func TestAStoreCopiedOverAnotherIsRefused(t *testing.T) {
	dir, backup := t.TempDir(), filepath.Join(t.TempDir(), "backup")
	change := func() {
		s, err := Open(dir, Options{})
		must(t, err)
		must(t, s.Log(1).SetStable("a", []byte("b")))
		must(t, s.Close())
	}
	change()
	must(t, os.CopyFS(backup, os.DirFS(dir)))
	change()
	must(t, filepath.WalkDir(backup, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(filepath.Join(dir, strings.TrimPrefix(path, backup)), content, 0o600))
	}))
	if s, err := Open(dir, Options{}); !errors.Is(err, ErrCopiedOver) {
		t.Errorf("opened: %v, %v", s, err)
	}
	s, err := Open(backup, Options{})
	must(t, err)
	must(t, s.Close())
}

// An operator or a cleanup job may delete a lock file that looks stale.
func TestAStoreIsInPlaceWithoutItsLockFile(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(dir, Options{})
	must(t, err)
	must(t, os.Remove(filepath.Join(dir, StateDir, "LOCK")))
	must(t, os.Remove(filepath.Join(dir, LogDir, "LOCK")))
	must(t, s.CheckDirs())
	must(t, s.Close())
}

// A store detects that its directory was removed or replaced, and Close still returns.
func TestAStoreNoticesThatItsFolderIsGone(t *testing.T) {
	for name, take := range map[string]func(dir string) error{
		"all is deleted":       os.RemoveAll,
		"the state is deleted": func(dir string) error { return os.RemoveAll(filepath.Join(dir, StateDir)) },
		"the log is deleted":   func(dir string) error { return os.RemoveAll(filepath.Join(dir, LogDir)) },
		"its files are deleted": func(dir string) error {
			files, err := filepath.Glob(filepath.Join(dir, StateDir, "*"))
			for _, file := range files {
				err = errors.Join(err, os.RemoveAll(file))
			}
			return err
		},
		"the folder is moved": func(dir string) error { return os.Rename(dir, dir+".old") },
		"a copy is in its place": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			s, err := Open(dir, Options{})
			must(t, err)
			must(t, s.CheckDirs())
			must(t, take(dir))
			must(t, s.Log(1).SetStable("vote", []byte("n1"))) // writes still succeed, hence the check
			if err := s.CheckDirs(); !errors.Is(err, ErrDirReplaced) {
				t.Errorf("in place: %v", err)
			}
			if err := s.Close(); !errors.Is(err, ErrDirReplaced) {
				t.Errorf("closed: %v", err)
			}
		})
	}
}
