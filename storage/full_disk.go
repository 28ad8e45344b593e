package storage

import (
	"errors"
	"io"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// withWaitForSpace wraps fs so that a write to a full disk calls wait and is retried. Removals, which free space, never wait.
func withWaitForSpace(fs FS, wait func()) FS { return waitForSpaceFS{vfs.OnDiskFull(fs, wait), fs} }

// waitForSpaceFS is a file system in which removals bypass the disk-full wrapper, which blocks all other operations while it
// waits for space.
type waitForSpaceFS struct {
	vfs.FS
	below vfs.FS
}

// Remove implements vfs.FS.
func (p waitForSpaceFS) Remove(name string) error { return p.below.Remove(name) }

// RemoveAll implements vfs.FS.
func (p waitForSpaceFS) RemoveAll(name string) error { return p.below.RemoveAll(name) }

// Unwrap implements vfs.FS.
func (p waitForSpaceFS) Unwrap() vfs.FS { return p.FS }

// enospcFS is a file system that converts every disk-full error to a form that pebble recognises. vfs.OnDiskFull
// misses EDQUOT, and ENOSPC inside a joined error. Without the conversion, rotating the log on a full disk would exit
// the process instead of waiting for space.
type enospcFS struct{ vfs.FS }

// noSpaceError preserves an error's text but wraps only ENOSPC.
type noSpaceError struct{ text string }

// Error implements error.
func (e noSpaceError) Error() string { return e.text }

// Unwrap returns ENOSPC.
func (noSpaceError) Unwrap() error { return syscall.ENOSPC }

func normaliseNoSpace(err error) error {
	if err == nil || !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return noSpaceError{err.Error()}
}

// file wraps the result of opening a file.
func (enospcFS) file(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, normaliseNoSpace(err)
	}
	return enospcFile{f}, nil
}

// Create implements vfs.FS.
func (fs enospcFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.file(fs.FS.Create(name, category))
}

// OpenReadWrite implements vfs.FS.
func (fs enospcFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return fs.file(fs.FS.OpenReadWrite(name, category, opts...))
}

// ReuseForWrite implements vfs.FS.
func (fs enospcFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.file(fs.FS.ReuseForWrite(oldname, newname, category))
}

// OpenDir implements vfs.FS. Directories are wrapped because syncing one can fail.
func (fs enospcFS) OpenDir(name string) (vfs.File, error) { return fs.file(fs.FS.OpenDir(name)) }

// Link implements vfs.FS.
func (fs enospcFS) Link(oldname, newname string) error {
	return normaliseNoSpace(fs.FS.Link(oldname, newname))
}

// Remove implements vfs.FS.
func (fs enospcFS) Remove(name string) error { return normaliseNoSpace(fs.FS.Remove(name)) }

// RemoveAll implements vfs.FS.
func (fs enospcFS) RemoveAll(name string) error { return normaliseNoSpace(fs.FS.RemoveAll(name)) }

// Rename implements vfs.FS.
func (fs enospcFS) Rename(oldname, newname string) error {
	return normaliseNoSpace(fs.FS.Rename(oldname, newname))
}

// MkdirAll implements vfs.FS.
func (fs enospcFS) MkdirAll(dir string, mode os.FileMode) error {
	return normaliseNoSpace(fs.FS.MkdirAll(dir, mode))
}

// Lock implements vfs.FS.
func (fs enospcFS) Lock(name string) (io.Closer, error) {
	lock, err := fs.FS.Lock(name)
	return lock, normaliseNoSpace(err)
}

// Unwrap implements vfs.FS.
func (fs enospcFS) Unwrap() vfs.FS { return fs.FS }

// enospcFile is a writable file opened through enospcFS.
type enospcFile struct{ vfs.File }

// Write implements vfs.File.
func (f enospcFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, normaliseNoSpace(err)
}

// WriteAt implements vfs.File.
func (f enospcFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	return n, normaliseNoSpace(err)
}

// Preallocate implements vfs.File.
func (f enospcFile) Preallocate(offset, length int64) error {
	return normaliseNoSpace(f.File.Preallocate(offset, length))
}

// Sync implements vfs.File.
func (f enospcFile) Sync() error { return normaliseNoSpace(f.File.Sync()) }

// SyncData implements vfs.File.
func (f enospcFile) SyncData() error { return normaliseNoSpace(f.File.SyncData()) }

// SyncTo implements vfs.File.
func (f enospcFile) SyncTo(length int64) (bool, error) {
	full, err := f.File.SyncTo(length)
	return full, normaliseNoSpace(err)
}

// Close implements vfs.File.
func (f enospcFile) Close() error { return normaliseNoSpace(f.File.Close()) }
