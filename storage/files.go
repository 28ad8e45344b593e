package storage

import (
	"errors"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ReadFile returns the contents of the named file.
func ReadFile(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	return b, errors.Join(err, f.Close())
}

// WriteFile atomically and durably replaces the named file.
func WriteFile(fs FS, path string, content []byte) error {
	if err := writeFile(fs, path+".tmp", content); err != nil {
		return err
	}
	if err := fs.Rename(path+".tmp", path); err != nil {
		return err
	}
	return syncDir(fs, fs.PathDir(path))
}

// MakeDir durably creates a directory and any missing parents, accessible only to the owner. Pebble leaves file
// permissions to the umask, which usually makes them world-readable.
func MakeDir(fs FS, path string) error {
	if info, err := fs.Stat(path); err == nil && info.IsDir() {
		return nil
	}
	var changed []string
	for at := path; at != fs.PathDir(at); at = fs.PathDir(at) {
		if _, err := fs.Stat(at); !errors.Is(err, os.ErrNotExist) {
			break
		}
		changed = append(changed, fs.PathDir(at))
	}
	if err := fs.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return SyncDirs(fs, changed...)
}

// SyncDirs syncs the given directories, making their entries durable.
func SyncDirs(fs FS, folders ...string) error {
	for _, folder := range folders {
		if err := syncDir(fs, folder); err != nil {
			return err
		}
	}
	return nil
}

func writeFile(fs vfs.FS, path string, content []byte) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func syncDir(fs vfs.FS, path string) error {
	d, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
