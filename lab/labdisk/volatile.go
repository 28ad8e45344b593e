package labdisk

import (
	"errors"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"vertebra/storage"
)

// Volatile is an in-memory file system that simulates power loss and syncs write-ahead logs cheaply.
//
// Pebble's in-memory file system copies the whole file on each sync. Volatile instead buffers unsynced log data, and
// syncs the underlying file only on close or crash. This is safe because nothing reads an open log.
type Volatile struct {
	storage.FS
	memory *storage.CrashableFS

	mu   sync.Mutex
	logs map[*logFile]bool // that are open
}

// NewVolatile returns an empty file system.
func NewVolatile() *Volatile { return volatileOf(storage.NewCrashableMemFS()) }

func volatileOf(memory *storage.CrashableFS) *Volatile {
	return &Volatile{FS: memory, memory: memory, logs: map[*logFile]bool{}}
}

// AfterCrash returns a copy as it would be after a power loss: all synced data, and each unsynced block with the given
// probability. The original remains usable.
func (v *Volatile) AfterCrash(unsyncedPercent int, seed uint64) (*Volatile, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var errs []error
	for log := range v.logs {
		errs = append(errs, log.settle())
	}
	return volatileOf(storage.CrashClone(v.memory, unsyncedPercent, seed)), errors.Join(errs...)
}

// Create implements vfs.FS.
func (v *Volatile) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := v.FS.Create(name, category)
	return v.opened(name, file, err)
}

// ReuseForWrite implements vfs.FS.
func (v *Volatile) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := v.FS.ReuseForWrite(old, name, category)
	return v.opened(name, file, err)
}

func (v *Volatile) opened(name string, file vfs.File, err error) (vfs.File, error) {
	if err != nil || !strings.HasSuffix(name, ".log") {
		return file, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	log := &logFile{File: file, of: v}
	v.logs[log] = true
	return log, nil
}

// logFile is a write-ahead log. Its file system's lock guards it.
type logFile struct {
	vfs.File
	of       *Volatile
	unsynced []byte
	synced   bool // since it was last settled
}

// Write implements vfs.File.
func (l *logFile) Write(p []byte) (int, error) {
	l.of.mu.Lock()
	defer l.of.mu.Unlock()
	l.unsynced = append(l.unsynced, p...)
	return len(p), nil
}

// Sync implements vfs.File.
func (l *logFile) Sync() error {
	l.of.mu.Lock()
	defer l.of.mu.Unlock()
	_, err := l.File.Write(l.unsynced)
	l.unsynced, l.synced = l.unsynced[:0], true
	return err
}

// SyncData implements vfs.File.
func (l *logFile) SyncData() error { return l.Sync() }

// Close implements vfs.File.
func (l *logFile) Close() error {
	l.of.mu.Lock()
	defer l.of.mu.Unlock()
	delete(l.of.logs, l)
	return errors.Join(l.settle(), l.File.Close())
}

// settle performs the deferred sync, then writes the unsynced data to the underlying file.
func (l *logFile) settle() (err error) {
	if l.synced {
		err = l.File.Sync()
	}
	_, failed := l.File.Write(l.unsynced)
	l.unsynced, l.synced = nil, false
	return errors.Join(err, failed)
}
