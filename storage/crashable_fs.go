package storage

import (
	"io"
	"math/rand/v2"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// CrashableFS is an in-memory file system that tracks which data has been synced.
type CrashableFS struct {
	*vfs.MemFS
	// cloning keeps a clone apart from the methods below. Each takes pebble's read lock twice, and would deadlock with a
	// clone that asked for the write lock in between.
	cloning sync.Mutex
}

// NewCrashableMemFS returns an empty in-memory file system for use with [CrashClone]. It is slower than NewMemFS.
func NewCrashableMemFS() *CrashableFS { return &CrashableFS{MemFS: vfs.NewCrashableMem()} }

// CrashClone returns a copy of fs as it might be after a power loss. The copy has all synced data and a random share of
// the unsynced data, chosen by seed. The original is unchanged.
func CrashClone(fs *CrashableFS, unsyncedPercent int, seed uint64) *CrashableFS {
	fs.cloning.Lock()
	defer fs.cloning.Unlock()
	config := vfs.CrashCloneCfg{UnsyncedDataPercent: unsyncedPercent, RNG: rand.New(rand.NewPCG(seed, seed))}
	return &CrashableFS{MemFS: fs.CrashClone(config)}
}

// Link implements vfs.FS.
func (fs *CrashableFS) Link(oldname, newname string) error {
	fs.cloning.Lock()
	defer fs.cloning.Unlock()
	return fs.MemFS.Link(oldname, newname)
}

// ReuseForWrite implements vfs.FS.
func (fs *CrashableFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs.cloning.Lock()
	defer fs.cloning.Unlock()
	return fs.MemFS.ReuseForWrite(oldname, newname, category)
}

// Lock implements vfs.FS.
func (fs *CrashableFS) Lock(name string) (io.Closer, error) {
	fs.cloning.Lock()
	defer fs.cloning.Unlock()
	return fs.MemFS.Lock(name)
}
