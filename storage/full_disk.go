package storage

import (
	"errors"
	"io"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// awaitRoom wraps fs so that a write to a full disk calls wait and is retried. Removals, which free space, never wait.
func awaitRoom(fs FS, wait func()) FS { return patient{vfs.OnDiskFull(fs, wait), fs} }

// patient is a file system in which removals bypass the disk-full wrapper, which blocks all other operations while it
// waits for space.
type patient struct {
	vfs.FS
	below vfs.FS
}

// Remove implements vfs.FS.
func (p patient) Remove(name string) error { return p.below.Remove(name) }

// RemoveAll implements vfs.FS.
func (p patient) RemoveAll(name string) error { return p.below.RemoveAll(name) }

// Unwrap implements vfs.FS.
func (p patient) Unwrap() vfs.FS { return p.FS }

// namesFull is a file system that converts every disk-full error to a form that pebble recognises. vfs.OnDiskFull
// misses EDQUOT, and ENOSPC inside a joined error. Without the conversion, rotating the log on a full disk would exit
// the process instead of waiting for space.
type namesFull struct{ vfs.FS }

// noRoom preserves an error's text but wraps only ENOSPC.
type noRoom struct{ text string }

// Error implements error.
func (e noRoom) Error() string { return e.text }

// Unwrap returns ENOSPC.
func (noRoom) Unwrap() error { return syscall.ENOSPC }

func nameFull(err error) error {
	if err == nil || !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return noRoom{err.Error()}
}

// file wraps the result of opening a file.
func (namesFull) file(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, nameFull(err)
	}
	return namesFullFile{f}, nil
}

// Create implements vfs.FS.
func (fs namesFull) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.file(fs.FS.Create(name, category))
}

// OpenReadWrite implements vfs.FS.
func (fs namesFull) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return fs.file(fs.FS.OpenReadWrite(name, category, opts...))
}

// ReuseForWrite implements vfs.FS.
func (fs namesFull) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.file(fs.FS.ReuseForWrite(oldname, newname, category))
}

// OpenDir implements vfs.FS. Directories are wrapped because syncing one can fail.
func (fs namesFull) OpenDir(name string) (vfs.File, error) { return fs.file(fs.FS.OpenDir(name)) }

// Link implements vfs.FS.
func (fs namesFull) Link(oldname, newname string) error {
	return nameFull(fs.FS.Link(oldname, newname))
}

// Remove implements vfs.FS.
func (fs namesFull) Remove(name string) error { return nameFull(fs.FS.Remove(name)) }

// RemoveAll implements vfs.FS.
func (fs namesFull) RemoveAll(name string) error { return nameFull(fs.FS.RemoveAll(name)) }

// Rename implements vfs.FS.
func (fs namesFull) Rename(oldname, newname string) error {
	return nameFull(fs.FS.Rename(oldname, newname))
}

// MkdirAll implements vfs.FS.
func (fs namesFull) MkdirAll(dir string, mode os.FileMode) error {
	return nameFull(fs.FS.MkdirAll(dir, mode))
}

// Lock implements vfs.FS.
func (fs namesFull) Lock(name string) (io.Closer, error) {
	lock, err := fs.FS.Lock(name)
	return lock, nameFull(err)
}

// Unwrap implements vfs.FS.
func (fs namesFull) Unwrap() vfs.FS { return fs.FS }

// namesFullFile is a writable file opened through namesFull.
type namesFullFile struct{ vfs.File }

// Write implements vfs.File.
func (f namesFullFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, nameFull(err)
}

// WriteAt implements vfs.File.
func (f namesFullFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	return n, nameFull(err)
}

// Preallocate implements vfs.File.
func (f namesFullFile) Preallocate(offset, length int64) error {
	return nameFull(f.File.Preallocate(offset, length))
}

// Sync implements vfs.File.
func (f namesFullFile) Sync() error { return nameFull(f.File.Sync()) }

// SyncData implements vfs.File.
func (f namesFullFile) SyncData() error { return nameFull(f.File.SyncData()) }

// SyncTo implements vfs.File.
func (f namesFullFile) SyncTo(length int64) (bool, error) {
	full, err := f.File.SyncTo(length)
	return full, nameFull(err)
}

// Close implements vfs.File.
func (f namesFullFile) Close() error { return nameFull(f.File.Close()) }
