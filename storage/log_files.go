package storage

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// zeroAhead is how many zeros are written at once. All of a file at once would hold up an append for milliseconds, and most
// files of a node that has just started end far below their 8 MiB.
const zeroAhead = 256 << 10

// zeroFrom is the size below which a file gets no zeros. Encryption's header is synced alone before that: zeros that outlived
// a loss of power without it would be taken for a damaged header.
const zeroFrom = 4 << 10

// zeroing is a file system that writes zeros ahead of what pebble writes to its logs. A sync then finds the file's size and
// blocks as they were, and writes the data alone. Pebble's own preallocation reserves blocks but leaves the size, and the first
// write to each changes the file's extents. Its reuse of files helps from the third full one after a start on, and only as far as
// the file was written before.
//
// Pebble reads zeros behind the last record as it reads what a reused file had before. This layer must be below encryption:
// encrypted zeros would show the key stream of what is written over them.
type zeroing struct{ vfs.FS }

// Create implements vfs.FS.
func (z zeroing) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := z.FS.Create(name, category)
	return zeroed(file, category, err)
}

// ReuseForWrite implements vfs.FS.
func (z zeroing) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := z.FS.ReuseForWrite(oldname, newname, category)
	return zeroed(file, category, err)
}

// OpenReadWrite implements vfs.FS. Encryption reuses a file by it.
func (z zeroing) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := z.FS.OpenReadWrite(name, category, opts...)
	return zeroed(file, category, err)
}

// Unwrap implements vfs.FS.
func (z zeroing) Unwrap() vfs.FS { return z.FS }

// logCategory is what pebble says of a log when it opens one to write.
const logCategory vfs.DiskWriteCategory = "pebble-wal"

func zeroed(file vfs.File, category vfs.DiskWriteCategory, err error) (vfs.File, error) {
	if err != nil || category != logCategory {
		return file, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &zeroedFile{File: file, size: info.Size()}, nil
}

// zeroedFile is a log that is being written, by one goroutine at a time.
type zeroedFile struct {
	vfs.File
	written int64 // where Write goes on
	size    int64 // nothing was written at or behind it
}

// Write implements vfs.File.
func (f *zeroedFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written += int64(n)
	f.extend(f.written, err)
	return n, err
}

// WriteAt implements vfs.File.
func (f *zeroedFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	f.extend(offset+int64(n), err)
	return n, err
}

// extend writes zeros behind a write that made the file longer. Where they find no room the log goes on without them.
func (f *zeroedFile) extend(end int64, failed error) {
	if end <= f.size {
		return
	}
	f.size = end
	if failed == nil && end >= zeroFrom {
		n, _ := f.File.WriteAt(make([]byte, zeroAhead), end)
		f.size += int64(n)
	}
}
