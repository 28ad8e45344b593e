package storage

import (
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS is pebble's file system interface. The alias saves other packages from importing pebble.
type FS = vfs.FS

// OSFS returns the operating system's file system.
func OSFS() FS { return zeroFillFS{vfs.Default} }

// markerSyncFS is a file system that syncs the directory before a pebble marker file is created or removed. Unsynced
// directory entries can reach the disk in any order, so a power loss could otherwise leave a marker that names a
// missing file, or no marker at all, and the database would look corrupt or absent.
type markerSyncFS struct{ vfs.FS }

// Create implements vfs.FS.
func (o markerSyncFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := o.settle(name); err != nil {
		return nil, err
	}
	return o.FS.Create(name, category)
}

// Remove implements vfs.FS.
func (o markerSyncFS) Remove(name string) error {
	if err := o.settle(name); err != nil {
		return err
	}
	return o.FS.Remove(name)
}

// settle syncs the parent directory if name is a marker file.
func (o markerSyncFS) settle(name string) error {
	if !strings.HasPrefix(o.PathBase(name), "marker.") {
		return nil
	}
	return syncDir(o.FS, o.PathDir(name))
}

// Unwrap implements vfs.FS.
func (o markerSyncFS) Unwrap() vfs.FS { return o.FS }

// NewMemFS returns an empty in-memory file system.
func NewMemFS() FS { return vfs.NewMem() }
