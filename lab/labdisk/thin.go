package labdisk

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"vertebra/storage"
)

// ThinFS returns the machine's file system, except that it reserves no space for new files. Tests keep their
// directories in memory, where each start of a node would otherwise clear several megabytes for its log.
func ThinFS() storage.FS { return thinFS{storage.OSFS()} }

type thinFS struct{ storage.FS }

// Create implements vfs.FS.
func (fs thinFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := fs.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	return thinFile{file}, nil
}

// Unwrap implements vfs.FS.
func (fs thinFS) Unwrap() vfs.FS { return fs.FS }

type thinFile struct{ vfs.File }

// Preallocate implements vfs.File.
func (thinFile) Preallocate(_, _ int64) error { return nil }
