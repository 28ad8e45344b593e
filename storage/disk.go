package storage

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// DiskUsage holds a disk's size and the space available to this process, in bytes.
type DiskUsage struct{ Available, Total uint64 }

// DiskUsage returns the usage of the store's disk, as reported by Options.DiskUsage. A node polls it so that it can
// reject writes before the log runs out of space.
func (s *Store) DiskUsage() (DiskUsage, error) {
	u, err := s.diskUsage(s.dir)
	if err != nil {
		return u, fmt.Errorf("storage: disk usage: %w", err)
	}
	return u, nil
}

// DiskUsageOf returns the usage of the disk that holds dir, which need not contain a store. If fs is nil, the operating
// system's file system is used.
func DiskUsageOf(fs FS, dir string) (DiskUsage, error) {
	if fs == nil {
		fs = OSFS()
	}
	u, err := statDisk(fs)(dir)
	if err != nil {
		return u, fmt.Errorf("storage: disk usage: %w", err)
	}
	return u, nil
}

// statDisk returns the default Options.DiskUsage function for fs.
func statDisk(fs FS) func(dir string) (DiskUsage, error) {
	return func(dir string) (DiskUsage, error) {
		u, err := fs.GetDiskUsage(dir)
		return DiskUsage{Available: u.AvailBytes, Total: u.TotalBytes}, err
	}
}

// probeBytes is more than the log writes at once.
const probeBytes = 1 << 20

// ProbeFreeSpace writes and removes a temporary file in dir, returning [ErrNoSpace] if it does not fit. This detects an
// exhausted quota or inode table, which DiskUsage may not show. If fs is nil, the operating system's file system is
// used.
func ProbeFreeSpace(fs FS, dir string) error {
	if fs == nil {
		fs = OSFS()
	}
	name := fs.PathJoin(dir, "probe.tmp")
	err := writeFile(enospcFS{fs}, name, make([]byte, probeBytes))
	removed := fs.Remove(name)
	if err == nil {
		err = removed
	}
	return noSpace(err)
}

// noSpace wraps a disk-full error in ErrNoSpace and returns other errors unchanged.
func noSpace(err error) error {
	if err == nil || errors.Is(err, ErrNoSpace) || !vfs.IsNoSpaceError(err) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNoSpace, err)
}
