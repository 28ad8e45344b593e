package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// lockStore locks the store against other processes. It takes the state database's own lock file, but holds it for
// longer than pebble would: from before any file is read until Close has written the checksums (see sums.go). It
// returns nil if readOnly is set and the store does not exist.
func lockStore(fs FS, dir string, readOnly bool) (*pebble.Lock, error) {
	folder := filepath.Join(dir, StateDir)
	if !readOnly {
		if err := errors.Join(MakeDir(fs, folder), MakeDir(fs, filepath.Join(dir, LogDir))); err != nil {
			return nil, fmt.Errorf("storage: make folder: %w", noSpace(err))
		}
	} else if _, err := fs.Stat(folder); errors.Is(err, os.ErrNotExist) {
		return nil, nil // opening the database reports the error
	}
	lock, err := pebble.LockDirectory(folder, fs)
	if errors.Is(err, syscall.EAGAIN) {
		return nil, fmt.Errorf("%w: %s", ErrInUse, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("storage: lock: %w", noSpace(err))
	}
	return lock, nil
}

// CheckNotInUse returns [ErrInUse] if another process has a store open in dir.
func CheckNotInUse(fs FS, dir string) error {
	lock, err := lockStore(fs, dir, true)
	if err != nil {
		return err
	}
	return unlock(lock)
}

func unlock(lock *pebble.Lock) error {
	if lock == nil {
		return nil
	}
	return lock.Close()
}

// lockFile identifies the LOCK file of an open database.
type lockFile struct {
	path string
	info os.FileInfo
}

// lockFiles returns the lock files of both newly opened databases, or nil if fs is not the operating system's.
func lockFiles(fs FS, dir string) (files []lockFile, err error) {
	if vfs.Root(fs) != vfs.Default {
		return nil, nil
	}
	for _, folder := range []string{StateDir, LogDir} {
		path := filepath.Join(dir, folder, "LOCK")
		info, err := os.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("storage: %w", err)
		}
		files = append(files, lockFile{path, info})
	}
	return files, nil
}

// CheckDirs returns [ErrDirReplaced] if the store's directories have been removed or replaced since it was opened. Writes
// to the open files would still succeed, but would be lost on close.
func (s *Store) CheckDirs() error {
	for _, f := range s.lockFiles {
		now, err := os.Stat(f.path)
		if errors.Is(err, os.ErrNotExist) && !hasTables(filepath.Dir(f.path)) || err == nil && !os.SameFile(f.info, now) {
			return fmt.Errorf("%w: %s", ErrDirReplaced, filepath.Dir(f.path))
		}
	}
	return nil // reads and writes report other errors
}

// hasTables reports whether the directory contains a manifest. If so, a missing lock file was probably deleted as
// stale, which is harmless until another process opens the store.
func hasTables(folder string) bool {
	files, err := os.ReadDir(folder)
	return !errors.Is(err, os.ErrNotExist) &&
		(err != nil || slices.ContainsFunc(files, func(f os.DirEntry) bool { return strings.HasPrefix(f.Name(), "MANIFEST-") }))
}
