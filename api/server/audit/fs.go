package audit

import "io"

// FS is the file system under a log. Its methods may be called from any goroutine.
type FS interface {
	// MakeDir makes a folder and those above it; one that is there is none the worse.
	MakeDir(path string) error
	// List returns the names in a folder.
	List(path string) ([]string, error)
	// Create makes a file, which must not be there, for writing from its beginning.
	Create(path string) (File, error)
	// Open opens a file for reading. What is written to it meanwhile can be read. ErrCorrupt: the
	// file is damaged so that nothing of it can be read.
	Open(path string) (Reading, error)
	// Remove removes a file.
	Remove(path string) error
	// SyncDir makes the names in a folder durable.
	SyncDir(path string) error
	// Join joins elements of a path.
	Join(elements ...string) string
}

// File is a file that is being written.
type File interface {
	io.Writer
	// Sync makes durable what was written before it was called.
	Sync() error
	Close() error
}

// Reading is a file that is being read.
type Reading interface {
	io.ReaderAt
	// Size is how long the file is now.
	Size() (int64, error)
	Close() error
}

// ReadWhole reads a file of at most that many bytes.
func ReadWhole(fs FS, path string, most int64) (data []byte, err error) {
	r, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer r.Close() // nothing was written through it
	size, err := r.Size()
	if err != nil {
		return nil, err
	}
	data = make([]byte, min(size, most))
	n, err := r.ReadAt(data, 0)
	if n == len(data) {
		err = nil
	}
	return data[:n], err
}
