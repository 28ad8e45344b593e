package storage

import (
	"errors"
	"strconv"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The manifest alone cannot show whether its last record is corrupt or merely torn. The synced length is therefore
// recorded in the name of an empty marker file, such as synced.MANIFEST-000006.123. The marker is durable before the
// sync returns, and hence before pebble deletes the files that the record replaces. Renaming is atomic and needs no
// disk space.

// manifestMarkerFS is a file system that maintains a sync marker for each manifest.
type manifestMarkerFS struct{ vfs.FS }

func isManifest(fs FS, path string) bool { return strings.HasPrefix(fs.PathBase(path), "MANIFEST-") }

// syncMarkerPrefix returns the path of a manifest's sync marker, without the length.
func syncMarkerPrefix(fs FS, manifest string) string {
	return fs.PathJoin(fs.PathDir(manifest), "synced."+fs.PathBase(manifest)+".")
}

// syncMarkers returns the synced lengths recorded for a manifest, keyed by marker path. Older releases write no markers.
func syncMarkers(fs FS, manifest string) (map[string]int, error) {
	folder, prefix := fs.PathDir(manifest), syncMarkerPrefix(fs, manifest)
	names, err := fs.List(folder)
	notes := map[string]int{}
	for _, name := range names {
		path := fs.PathJoin(folder, name)
		if text, is := strings.CutPrefix(path, prefix); is {
			notes[path], _ = strconv.Atoi(text) // a malformed length counts as 0
		}
	}
	return notes, err
}

// Create implements vfs.FS.
func (n manifestMarkerFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if !isManifest(n, name) {
		return n.FS.Create(name, category)
	}
	if err := n.forget(name); err != nil { // a marker may have outlived its manifest in a power loss
		return nil, err
	}
	file, err := n.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	return &manifestFile{File: file, fs: n.FS, prefix: syncMarkerPrefix(n, name)}, nil
}

// Remove implements vfs.FS.
func (n manifestMarkerFS) Remove(name string) error {
	if isManifest(n, name) {
		if err := n.forget(name); err != nil {
			return err
		}
	}
	return n.FS.Remove(name)
}

func (n manifestMarkerFS) forget(manifest string) error {
	notes, err := syncMarkers(n.FS, manifest)
	for path := range notes {
		err = errors.Join(err, n.FS.Remove(path))
	}
	return err
}

// Unwrap implements vfs.FS.
func (n manifestMarkerFS) Unwrap() vfs.FS { return n.FS }

// manifestFile is a manifest open for writing. Pebble serialises its writes and syncs.
type manifestFile struct {
	vfs.File
	fs      FS
	prefix  string
	note    string // path of the current marker, if any
	written int
}

// Write implements vfs.File.
func (f *manifestFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written += n
	return n, err
}

// Sync implements vfs.File. On a full disk it lets the marker lag, because pebble treats an error here as fatal.
func (f *manifestFile) Sync() error {
	if err := f.File.Sync(); err != nil {
		return err
	}
	if err := f.renew(f.prefix + strconv.Itoa(f.written)); !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil
}

func (f *manifestFile) renew(note string) (err error) {
	switch f.note {
	case note:
		return nil
	case "":
		err = writeFile(f.fs, note, nil)
	default:
		err = f.fs.Rename(f.note, note)
	}
	if err != nil {
		return err
	}
	f.note = note
	return syncDir(f.fs, f.fs.PathDir(note))
}
