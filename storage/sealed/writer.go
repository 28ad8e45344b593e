package sealed

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// writer is a file open for writing. Between calls, Reseal may replace the underlying file with a re-encrypted copy.
type writer struct {
	mu sync.Mutex
	*file
	closed func()
}

// Write implements vfs.File.
func (w *writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.file.Write(p)
}

// WriteAt implements vfs.File.
func (w *writer) WriteAt(p []byte, offset int64) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.file.WriteAt(p, offset)
}

// current returns a copy of the current file handle.
func (w *writer) current() vfs.File {
	w.mu.Lock()
	defer w.mu.Unlock()
	copied := *w.file
	return &copied
}

// ReadAt implements vfs.File.
func (w *writer) ReadAt(p []byte, offset int64) (int, error) { return w.current().ReadAt(p, offset) }

// Read implements vfs.File.
func (w *writer) Read(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.file.Read(p)
}

// Sync implements vfs.File. It does not block writes. If Reseal replaces the file concurrently, Reseal syncs the copy.
func (w *writer) Sync() error { return w.syncWith(vfs.File.Sync) }

// SyncData implements vfs.File.
func (w *writer) SyncData() error { return w.syncWith(vfs.File.SyncData) }

// syncWith runs a sync operation without holding the lock. It ignores a failure if the file was replaced and closed
// during the call, because the replacement has been synced.
func (w *writer) syncWith(do func(vfs.File) error) error {
	before := w.current().(*file)
	if before.renameErr != nil {
		return before.renameErr
	}
	err := do(before)
	if err != nil && w.current().(*file).File != before.File {
		return nil
	}
	return err
}

// SyncTo implements vfs.File.
func (w *writer) SyncTo(length int64) (full bool, err error) {
	err = w.syncWith(func(f vfs.File) error { full, err = f.SyncTo(length); return err })
	return full, err
}

// Preallocate implements vfs.File.
func (w *writer) Preallocate(offset, length int64) error {
	return w.current().Preallocate(offset, length)
}

// Prefetch implements vfs.File.
func (w *writer) Prefetch(offset, length int64) error { return w.current().Prefetch(offset, length) }

// Stat implements vfs.File.
func (w *writer) Stat() (vfs.FileInfo, error) { return w.current().Stat() }

// Fd implements vfs.File.
func (w *writer) Fd() uintptr { return w.current().Fd() }

// Close implements vfs.File.
func (w *writer) Close() error {
	w.closed()
	return w.current().Close()
}

// maxOpenBytes is the largest file that is copied while its writer is blocked. It admits a manifest but not a full log.
const maxOpenBytes = 4 << 20

// resealOpen re-encrypts a file that is open for writing and switches w to the copy.
func (fs *FS) resealOpen(w *writer, name string, o ResealOptions) (moved bool, err error) {
	fs.names.Lock()
	defer fs.names.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.useWriteAt || w.written > maxOpenBytes || fs.writerOf(name) != w {
		return false, nil
	}
	to, err := fs.copyOpen(name, o.TempPath, w.written)
	if err != nil {
		return false, err
	}
	taken, err := fs.renameDurably(o.TempPath, name)
	if !taken {
		return false, errors.Join(err, to.Close())
	}
	old := w.File
	w.File, w.data, w.renameErr = to.File, to.data, err
	return true, errors.Join(err, old.Close())
}

// copyOpen copies the written prefix of a file to draft. A recycled file has stale data after that prefix, and copying
// it would put the writer at the wrong offset.
func (fs *FS) copyOpen(name, draft string, written int64) (*file, error) {
	from, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	below, err := fs.FS.Create(draft, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, errors.Join(err, from.Close())
	}
	to, err := fs.writeHeader(below)
	if err != nil {
		return nil, errors.Join(err, from.Close())
	}
	err = errors.Join(copyFile(context.Background(), to, io.LimitReader(from, written), nil), from.Close())
	if err == nil {
		err = to.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, to.Close())
	}
	return to, nil
}
