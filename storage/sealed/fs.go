package sealed

import (
	"errors"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS encrypts each file of another file system. See the package.
type FS struct {
	vfs.FS
	keys *Keyring
	// adopt lets files be read that are not encrypted: the folder is becoming so.
	adopt   bool
	buffers sync.Pool

	// names is held for writing while a file takes another's name behind the caller's back,
	// and for reading while the caller changes names.
	names sync.RWMutex
	mu    sync.Mutex
	// changing is who has a file open for writing, by name.
	changing map[string]*writer
}

// Options say how files are met.
type Options struct {
	// Adopt lets files be read that are not encrypted, until Reseal has encrypted them.
	// Without it they are ErrPlain.
	Adopt bool
}

// New makes a file system that encrypts what is on another one.
func New(below vfs.FS, keys *Keyring, o Options) *FS {
	return &FS{
		FS: below, keys: keys, adopt: o.Adopt, changing: map[string]*writer{},
		buffers: sync.Pool{New: func() any { return new([]byte) }},
	}
}

// Create implements vfs.FS. The header is on disk when it returns, so that whatever is
// found of the file after a loss of power can be read.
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
	f, err := fs.headed(below)
	if err != nil {
		return nil, err
	}
	return fs.changes(name, f), nil
}

// headed writes a header, durably, and closes the file when it cannot. The error is then what kept it from that,
// alone: pebble waits for room on a full disk, and does not look into errors that are joined.
func (fs *FS) headed(below vfs.File) (*file, error) {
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

// changes notes that a file is open for writing, until it is closed.
func (fs *FS) changes(name string, f *file) vfs.File {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	w := &writer{file: f}
	fs.changing[name] = w
	w.closed = func() {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		if fs.changing[name] == w {
			delete(fs.changing, name)
		}
	}
	return w
}

// writerOf is who has a file open for writing; nil when nobody has.
func (fs *FS) writerOf(name string) *writer {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.changing[name]
}

// Open implements vfs.FS.
func (fs *FS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	below, err := fs.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	f, err := fs.opened(name, below)
	if err != nil {
		return nil, errors.Join(err, below.Close())
	}
	return f, nil
}

// opened reads the header of a file.
func (fs *FS) opened(name string, below vfs.File) (vfs.File, error) {
	var h header
	n, err := io.ReadFull(below, h[:])
	switch {
	case err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
		return nil, err
	case h.hasMagic() && n == headerBytes:
		data, err := fs.keys.open(&h)
		if err != nil {
			return nil, inFile(name, err)
		}
		return &file{File: below, data: data, buffers: &fs.buffers}, nil
	case h == header{} || !fs.adopt && n < headerBytes:
		// No header: a loss of power cut the file's creation off, provided that nothing follows.
		info, err := below.Stat()
		if err != nil {
			return nil, err
		}
		if info.Size() > headerBytes {
			return nil, inFile(name, ErrHeader)
		}
		return empty{below}, nil
	case fs.adopt:
		// Not encrypted. It is opened anew, since its beginning has been read.
		again, err := fs.FS.Open(name)
		if err != nil {
			return nil, err
		}
		return again, below.Close()
	}
	return nil, inFile(name, fs.notSealed(&h))
}

// notSealed says why a file without the magic word cannot be read.
func (fs *FS) notSealed(h *header) error {
	mended := *h
	copy(mended[:], magic)
	if _, err := fs.keys.open(&mended); err == nil {
		return ErrHeader
	}
	return ErrPlain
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
	opened, err := fs.opened(name, below)
	if err != nil {
		return nil, errors.Join(err, below.Close())
	}
	f, ok := opened.(*file)
	if !ok {
		return nil, errors.Join(inFile(name, ErrPlain), opened.Close())
	}
	f.at = true
	return fs.changes(name, f), nil
}

// ReuseForWrite implements vfs.FS. The file gets a data key of its own: what is left in it
// of its former life is noise. The header is on disk before the file has its new name: a
// loss of power in between leaves a name that nobody reads any more.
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
		return nil, err // alone, as in headed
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
		if h, err := fs.headerOf(name); err != nil || !h.hasMagic() {
			return info, err
		}
	}
	return sized{info, max(0, info.Size()-headerBytes)}, nil
}

// headerOf reads what stands at the beginning of a file; zero where it is shorter.
func (fs *FS) headerOf(name string) (h header, err error) {
	below, err := fs.FS.Open(name)
	if err != nil {
		return h, err
	}
	n, err := io.ReadFull(below, h[:])
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		clear(h[n:])
		err = nil
	}
	return h, errors.Join(err, below.Close())
}

// Link implements vfs.FS. Both names have one data key.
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
