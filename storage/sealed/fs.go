package sealed

import (
	"errors"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS is a vfs.FS that encrypts the files of an underlying file system.
type FS struct {
	vfs.FS
	keys *Keyring
	// adopt allows unencrypted files to be read while a directory is being converted.
	adopt   bool
	buffers sync.Pool

	// names is write-locked while Reseal replaces a file, and read-locked by other operations that change directory
	// entries.
	names sync.RWMutex
	mu    sync.Mutex
	// writers holds the files open for writing, by name.
	writers map[string]*writer
}

// Options configures an [FS].
type Options struct {
	// AllowUnencrypted allows unencrypted files to be read until Reseal has encrypted them. Otherwise, opening one returns
	// ErrNotEncrypted.
	AllowUnencrypted bool
}

// New returns a file system that stores encrypted files in below.
func New(below vfs.FS, keys *Keyring, o Options) *FS {
	return &FS{
		FS: below, keys: keys, adopt: o.AllowUnencrypted, writers: map[string]*writer{},
		buffers: sync.Pool{New: func() any { return new([]byte) }},
	}
}

// Create implements vfs.FS. It syncs the header before returning, so that any data that survives a power loss can be
// decrypted.
func (fs *FS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs.names.RLock()
	defer fs.names.RUnlock()
	below, err := fs.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	return fs.begin(name, below)
}

// begin writes a header to a file that has just been opened.
func (fs *FS) begin(name string, below vfs.File) (vfs.File, error) {
	f, err := fs.writeHeader(below)
	if err != nil {
		return nil, err
	}
	return fs.trackWriter(name, f), nil
}

// writeHeader writes and syncs a new header, closing the file on failure. The error is not joined with that of Close,
// because pebble does not recognise a full disk in a joined error.
func (fs *FS) writeHeader(below vfs.File) (*file, error) {
	h, data, err := fs.keys.newHeader()
	if err == nil {
		_, err = below.Write(h[:])
	}
	if err == nil {
		err = below.Sync()
	}
	if err != nil {
		_ = below.Close()
		return nil, err
	}
	return &file{File: below, data: data, buffers: &fs.buffers}, nil
}

// trackWriter registers f as open for writing until it is closed.
func (fs *FS) trackWriter(name string, f *file) vfs.File {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	w := &writer{file: f}
	fs.writers[name] = w
	w.closed = func() {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		if fs.writers[name] == w {
			delete(fs.writers, name)
		}
	}
	return w
}

// writerOf returns the open writer of the named file, or nil.
func (fs *FS) writerOf(name string) *writer {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.writers[name]
}

// Open implements vfs.FS.
func (fs *FS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	below, err := fs.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	f, err := fs.readHeader(name, below)
	if err != nil {
		return nil, errors.Join(err, below.Close())
	}
	return f, nil
}

// readHeader reads the header of below and returns a file that decrypts it.
func (fs *FS) readHeader(name string, below vfs.File) (vfs.File, error) {
	h, n, err := peekHeader(below)
	switch {
	case err != nil:
		return nil, err
	case h.hasMagic() && n == headerBytes:
		data, err := fs.keys.open(&h)
		if err != nil {
			return nil, inFile(name, err)
		}
		if _, err := io.ReadFull(below, h[:]); err != nil { // Read begins after the header
			return nil, err
		}
		return &file{File: below, data: data, buffers: &fs.buffers}, nil
	case h == header{} || !fs.adopt && n < headerBytes:
		// There is no header. If no data follows, a power loss interrupted the file's creation.
		info, err := below.Stat()
		if err != nil {
			return nil, err
		}
		if info.Size() > headerBytes {
			return nil, inFile(name, ErrHeader)
		}
		return emptyFile{below}, nil
	case fs.adopt:
		return below, nil // the file is not encrypted
	}
	return nil, inFile(name, fs.notSealed(&h))
}

// peekHeader reads the first headerBytes of a file without moving its read position. It pads a shorter file with zeros,
// and returns the number of bytes that it read.
//
// Reseal may replace a file at any time, so a header describes only the open file from which it came, and not its name.
func peekHeader(below vfs.File) (h header, n int, err error) {
	n, err = below.ReadAt(h[:], 0)
	if errors.Is(err, io.EOF) {
		clear(h[n:])
		err = nil
	}
	return h, n, err
}

// notSealed distinguishes a corrupt magic string (ErrHeader) from an unencrypted file (ErrNotEncrypted).
func (fs *FS) notSealed(h *header) error {
	mended := *h
	copy(mended[:], magic)
	if _, err := fs.keys.open(&mended); err == nil {
		return ErrHeader
	}
	return ErrNotEncrypted
}

// OpenReadWrite implements vfs.FS.
func (fs *FS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	fs.names.RLock()
	defer fs.names.RUnlock()
	below, err := fs.FS.OpenReadWrite(name, category, opts...)
	if err != nil {
		return nil, err
	}
	info, err := below.Stat()
	if err != nil {
		return nil, errors.Join(err, below.Close())
	}
	if info.Size() == 0 {
		return fs.begin(name, below)
	}
	opened, err := fs.readHeader(name, below)
	if err != nil {
		return nil, errors.Join(err, below.Close())
	}
	f, ok := opened.(*file)
	if !ok {
		return nil, errors.Join(inFile(name, ErrNotEncrypted), opened.Close())
	}
	f.useWriteAt = true
	return fs.trackWriter(name, f), nil
}

// ReuseForWrite implements vfs.FS. The file gets a new data key, so its old contents decrypt to noise. The header is
// synced before the rename, so a power loss in between affects only the obsolete name.
func (fs *FS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs.names.RLock()
	defer fs.names.RUnlock()
	below, err := fs.FS.OpenReadWrite(oldname, category)
	if err != nil {
		return nil, err
	}
	f, err := fs.begin(newname, below)
	if err != nil {
		return nil, err
	}
	if err := fs.FS.Rename(oldname, newname); err != nil {
		_ = f.Close()
		return nil, err // not joined; see [writeHeader]
	}
	return f, nil
}

// Stat implements vfs.FS.
func (fs *FS) Stat(name string) (vfs.FileInfo, error) {
	info, err := fs.FS.Stat(name)
	if err != nil || info.IsDir() || info.Size() == 0 {
		return info, err
	}
	if fs.adopt {
		return fs.statAdopted(name)
	}
	return sizedInfo{info, max(0, info.Size()-headerBytes)}, nil
}

// statAdopted is Stat for a file that may be unencrypted.
func (fs *FS) statAdopted(name string) (vfs.FileInfo, error) {
	below, err := fs.FS.Open(name)
	if err != nil {
		return nil, err
	}
	defer below.Close() // nothing is written through it
	h, _, err := peekHeader(below)
	if err != nil {
		return nil, err
	}
	info, err := below.Stat()
	if err != nil || !h.hasMagic() {
		return info, err
	}
	return sizedInfo{info, max(0, info.Size()-headerBytes)}, nil
}

// headerOf reads the first headerBytes of a file, padding a shorter file with zeros.
func (fs *FS) headerOf(name string) (h header, err error) {
	below, err := fs.FS.Open(name)
	if err != nil {
		return h, err
	}
	h, _, err = peekHeader(below)
	return h, errors.Join(err, below.Close())
}

// Link implements vfs.FS. Both names share a data key.
func (fs *FS) Link(oldname, newname string) error {
	fs.names.RLock()
	defer fs.names.RUnlock()
	return fs.FS.Link(oldname, newname)
}

// Remove implements vfs.FS.
func (fs *FS) Remove(name string) error {
	fs.names.RLock()
	defer fs.names.RUnlock()
	return fs.FS.Remove(name)
}

// RemoveAll implements vfs.FS.
func (fs *FS) RemoveAll(name string) error {
	fs.names.RLock()
	defer fs.names.RUnlock()
	return fs.FS.RemoveAll(name)
}

// Rename implements vfs.FS.
func (fs *FS) Rename(oldname, newname string) error {
	fs.names.RLock()
	defer fs.names.RUnlock()
	return fs.FS.Rename(oldname, newname)
}

// Unwrap implements vfs.FS.
func (fs *FS) Unwrap() vfs.FS { return fs.FS }
