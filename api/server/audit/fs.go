package audit

import "io"

// FS is the file system that holds a log. Implementations must be safe for concurrent use.
type FS interface {
	// MakeDir creates a directory and its parents, unless they exist.
	MakeDir(path string) error
	// List returns the names in a directory.
	List(path string) ([]string, error)
	// Create creates a file for writing. The file must not exist.
	Create(path string) (File, error)
	// Open opens a file for reading, including data appended later. It returns ErrCorrupt if none of the file is
	// readable.
	Open(path string) (FileReader, error)
	// Remove removes a file.
	Remove(path string) error
	// SyncDir makes a directory's entries durable.
	SyncDir(path string) error
	// Join joins elements of a path.
	Join(elements ...string) string
}

// File is a file that is being written.
type File interface {
	io.Writer
	// Sync makes all earlier writes durable.
	Sync() error
	Close() error
}

// FileReader is a file open for reading.
type FileReader interface {
	io.ReaderAt
	// Size returns the file's current length.
	Size() (int64, error)
	Close() error
}

// readWhole returns the contents of a file, truncated to most bytes.
func readWhole(fs FS, path string, most int64) (data []byte, err error) {
	r, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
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
