package storage

import (
	"math/rand/v2"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS is the file system that a store lives on. It is pebble's, named here so that
// only this package imports pebble.
type FS = vfs.FS

// CrashableFS is a file system in memory that remembers what was synced.
type CrashableFS = vfs.MemFS

// MachineFS is the machine's file system.
func MachineFS() FS { return zeroing{vfs.Default} }

// ordered is a file system on which a database's marker is on disk when the file is that it names, and
// the one before it goes when it is there. All are names in one folder, which may get to the disk in any
// order until it is synced: after a loss of power in between, the database was taken for damaged, or for
// none.
type ordered struct{ vfs.FS }

// Create implements vfs.FS.
func (o ordered) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := o.settle(name); err != nil {
		return nil, err
	}
	return o.FS.Create(name, category)
}

// Remove implements vfs.FS.
func (o ordered) Remove(name string) error {
	if err := o.settle(name); err != nil {
		return err
	}
	return o.FS.Remove(name)
}

// settle syncs a marker's folder.
func (o ordered) settle(name string) error {
	if !strings.HasPrefix(o.PathBase(name), "marker.") {
		return nil
	}
	return syncDir(o.FS, o.PathDir(name))
}

// Unwrap implements vfs.FS.
func (o ordered) Unwrap() vfs.FS { return o.FS }

// NewMemFS makes an empty file system in memory.
func NewMemFS() FS { return vfs.NewMem() }

// NewCrashableMemFS makes an empty file system in memory that CrashClone can
// pull the plug on. It is slower than NewMemFS.
func NewCrashableMemFS() *CrashableFS { return vfs.NewCrashableMem() }

// CrashClone is the file system as it would be found after a loss of power now:
// everything that was synced, and each piece of the rest with the given
// probability, decided by the seed. The original goes on unharmed.
func CrashClone(fs *CrashableFS, unsyncedPercent int, seed uint64) *CrashableFS {
	return fs.CrashClone(vfs.CrashCloneCfg{
		UnsyncedDataPercent: unsyncedPercent,
		RNG:                 rand.New(rand.NewPCG(seed, seed)),
	})
}
