package audit

import (
	"errors"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
)

var errDisk = errors.New("the disk is gone")

// memoryFS is an in-memory file system with fault injection.
type memoryFS struct {
	mu    sync.Mutex
	files map[string]*memoryFile
	// made lists the directories whose creation is not yet durable.
	made []string
	// fault is called before each write, create and sync. It returns the number of bytes to write, and the error.
	fault func(op string, n int) (int, error)
}

type memoryFile struct {
	fs     *memoryFS
	data   []byte
	synced int
}

func newMemoryFS() *memoryFS { return &memoryFS{files: map[string]*memoryFile{}} }

// setFault replaces fault while the log's goroutine may be using the disk.
func (fs *memoryFS) setFault(fault func(op string, n int) (int, error)) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.fault = fault
}

func (fs *memoryFS) ask(op string, n int) (int, error) {
	if fs.fault == nil {
		return n, nil
	}
	return fs.fault(op, n)
}

func (fs *memoryFS) MakeDir(dir string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.made = append(fs.made, dir)
	return nil
}

func (fs *memoryFS) List(dir string) (names []string, err error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for name := range fs.files {
		if rest, ok := strings.CutPrefix(name, dir+"/"); ok {
			names = append(names, rest)
		}
	}
	slices.Sort(names)
	return names, nil
}

func (fs *memoryFS) Create(name string) (File, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if _, err := fs.ask("create", 0); err != nil {
		return nil, err
	}
	f := &memoryFile{fs: fs}
	fs.files[name] = f
	return f, nil
}

func (fs *memoryFS) Open(name string) (FileReader, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f, ok := fs.files[name]
	if !ok {
		return nil, errors.New("no such file")
	}
	return f, nil
}

func (fs *memoryFS) Remove(name string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	delete(fs.files, name)
	return nil
}

func (fs *memoryFS) SyncDir(dir string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.made = slices.DeleteFunc(fs.made, func(made string) bool { return path.Dir(made) == dir })
	return nil
}

func (fs *memoryFS) Join(elements ...string) string { return path.Join(elements...) }

// clone returns the files as they would be after a process crash or, if synced is set, a power failure.
func (fs *memoryFS) clone(synced bool) *memoryFS {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	c := newMemoryFS()
	for name, f := range fs.files {
		if synced && slices.Contains(fs.made, path.Dir(name)) {
			continue
		}
		data := f.data
		if synced {
			data = data[:f.synced]
		}
		c.files[name] = &memoryFile{fs: c, data: slices.Clone(data), synced: len(data)}
	}
	return c
}

func (f *memoryFile) Write(b []byte) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	n, err := f.fs.ask("write", len(b))
	f.data = append(f.data, b[:n]...)
	return n, err
}

func (f *memoryFile) Sync() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if _, err := f.fs.ask("sync", 0); err != nil {
		return err
	}
	f.synced = len(f.data)
	return nil
}

func (f *memoryFile) Close() error { return nil }

func (f *memoryFile) ReadAt(b []byte, at int64) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	n := copy(b, f.data[min(at, int64(len(f.data))):])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memoryFile) Size() (int64, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return int64(len(f.data)), nil
}
