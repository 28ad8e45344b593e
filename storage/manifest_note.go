package storage

import (
	"errors"
	"strconv"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Nothing follows the last record of a list of tables, so the list itself cannot tell whether that record was damaged or
// torn. A note beside it can: an empty file whose name says how much of the list is synced, such as
// synced.MANIFEST-000006.123. It is on disk before the sync returns, and so before the database deletes what the record
// replaces. A name is changed whole or not at all, and needs no room.

// noting is a file system that keeps these notes.
type noting struct{ vfs.FS }

func isManifest(fs FS, path string) bool { return strings.HasPrefix(fs.PathBase(path), "MANIFEST-") }

// notePrefix is the path of a list's note, without the length.
func notePrefix(fs FS, manifest string) string {
	return fs.PathJoin(fs.PathDir(manifest), "synced."+fs.PathBase(manifest)+".")
}

// notesOf returns the lengths that are noted of a list, by the note's path. Releases that kept no notes leave none.
func notesOf(fs FS, manifest string) (map[string]int, error) {
	folder, prefix := fs.PathDir(manifest), notePrefix(fs, manifest)
	names, err := fs.List(folder)
	notes := map[string]int{}
	for _, name := range names {
		path := fs.PathJoin(folder, name)
		if text, is := strings.CutPrefix(path, prefix); is {
			notes[path], _ = strconv.Atoi(text) // what is no number says nothing
		}
	}
	return notes, err
}

// Create implements vfs.FS.
func (n noting) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if !isManifest(n, name) {
		return n.FS.Create(name, category)
	}
	if err := n.forget(name); err != nil { // a loss of power may have kept the note of a list, and not the list
		return nil, err
	}
	file, err := n.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	return &notedFile{File: file, fs: n.FS, prefix: notePrefix(n, name)}, nil
}

// Remove implements vfs.FS.
func (n noting) Remove(name string) error {
	if isManifest(n, name) {
		if err := n.forget(name); err != nil {
			return err
		}
	}
	return n.FS.Remove(name)
}

func (n noting) forget(manifest string) error {
	notes, err := notesOf(n.FS, manifest)
	for path := range notes {
		err = errors.Join(err, n.FS.Remove(path))
	}
	return err
}

// Unwrap implements vfs.FS.
func (n noting) Unwrap() vfs.FS { return n.FS }

// notedFile is a list of tables that is being written. The database writes and syncs it under a lock of its own.
type notedFile struct {
	vfs.File
	fs      FS
	prefix  string
	note    string // its path, when there is one
	written int
}

// Write implements vfs.File.
func (f *notedFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written += n
	return n, err
}

// Sync implements vfs.File. On a full disk the note may lag: an error here would end the process.
func (f *notedFile) Sync() error {
	if err := f.File.Sync(); err != nil {
		return err
	}
	if err := f.renew(f.prefix + strconv.Itoa(f.written)); !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil
}

func (f *notedFile) renew(note string) (err error) {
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
