package storage

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// zeroAhead is the number of zero bytes written at a time. Zeroing a whole file would delay an append by milliseconds,
// and the first files after startup use far less than their 8 MiB.
const zeroAhead = 256 << 10

// zeroFrom is the file size at which zero-filling starts. The encryption header must be synced first, because zeros
// that survived a power loss without it would look like a corrupt header.
const zeroFrom = 4 << 10

// zeroFillFS is a file system that zero-fills pebble's WAL files ahead of the write position, so that a sync has only data
// to write and no metadata. Pebble's preallocation does not achieve this: it reserves blocks without setting the size,
// and the first write to each block still updates the extents. Its WAL recycling helps only from the third full file
// after startup, and only up to the file's previous length.
//
// Pebble treats zeros after the last record like the stale contents of a recycled file. This layer must be below
// encryption, because encrypted zeros would reveal the key stream for the data that overwrites them.
type zeroFillFS struct{ vfs.FS }

// Create implements vfs.FS.
func (z zeroFillFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := z.FS.Create(name, category)
	return zeroed(file, category, err)
}

// ReuseForWrite implements vfs.FS.
func (z zeroFillFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := z.FS.ReuseForWrite(oldname, newname, category)
	return zeroed(file, category, err)
}

// OpenReadWrite implements vfs.FS. The encryption layer uses it to recycle a file.
func (z zeroFillFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := z.FS.OpenReadWrite(name, category, opts...)
	return zeroed(file, category, err)
}

// Unwrap implements vfs.FS.
func (z zeroFillFS) Unwrap() vfs.FS { return z.FS }

// logCategory is the category with which pebble opens WAL files.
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

// zeroedFile is a WAL file open for writing. It is not safe for concurrent use.
type zeroedFile struct {
	vfs.File
	written int64 // offset of the next Write
	size    int64 // file size, including zeros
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

// extend writes zeros after a write that grew the file. A failure is ignored, since the zeros are only an optimisation.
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
