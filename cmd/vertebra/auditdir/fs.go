package auditdir

import (
	"errors"
	"fmt"

	"vertebra/api/server/audit"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Name is the subdirectory of the data directory that holds the audit log.
const Name = "audit"

// FS adapts pebble's file system to audit.FS.
type FS struct{ FS storage.FS }

// MakeDir implements audit.FS. Only the node's user can access the directory.
func (f FS) MakeDir(path string) error { return f.FS.MkdirAll(path, 0o700) }

// List implements audit.FS.
func (f FS) List(path string) ([]string, error) { return f.FS.List(path) }

// Create implements audit.FS.
func (f FS) Create(path string) (audit.File, error) { return f.FS.Create(path, "audit") }

// Open implements audit.FS.
func (f FS) Open(path string) (audit.FileReader, error) {
	file, err := f.FS.Open(path)
	if errors.Is(err, sealed.ErrHeader) {
		return nil, fmt.Errorf("%w: %w", audit.ErrCorrupt, err)
	}
	if err != nil {
		return nil, err
	}
	return readFile{file, func() (int64, error) {
		info, err := file.Stat()
		if err != nil {
			return 0, err
		}
		return info.Size(), nil
	}}, nil
}

// Remove implements audit.FS.
func (f FS) Remove(path string) error { return f.FS.Remove(path) }

// Join implements audit.FS.
func (f FS) Join(elements ...string) string { return f.FS.PathJoin(elements...) }

// SyncDir implements audit.FS.
func (f FS) SyncDir(path string) error {
	dir, err := f.FS.OpenDir(path)
	if err != nil {
		return err
	}
	err = dir.Sync()
	failed := dir.Close()
	if err == nil {
		err = failed
	}
	return err
}

// readFile is an audit log file that is open for reading.
type readFile struct {
	sizedFile
	size func() (int64, error)
}

// sizedFile is the read-only subset of pebble's file interface.
type sizedFile interface {
	ReadAt(p []byte, off int64) (int, error)
	Close() error
}

// Size implements audit.FileReader.
func (f readFile) Size() (int64, error) { return f.size() }
