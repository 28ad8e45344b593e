package sealed

import (
	"errors"
	"fmt"
)

var (
	// ErrInvalidKeys indicates that a key source did not supply valid keys. The error never includes the source's text.
	ErrInvalidKeys = errors.New("sealed: bad keys")
	// ErrNoKey indicates that a file is encrypted but no key is configured.
	ErrNoKey = errors.New("sealed: the data is encrypted, but no encryption key is configured")
	// ErrWrongKey indicates that a configured key does not decrypt any of the files that use its version.
	ErrWrongKey = errors.New("sealed: wrong encryption key: the data was encrypted with a different one")
	// ErrVersionMissing indicates that a file needs a key version that is not in the keyring.
	ErrVersionMissing = errors.New("sealed: a version of the key is missing")
	// ErrNotEncrypted indicates an unencrypted file in an encrypted directory.
	ErrNotEncrypted = errors.New("sealed: the file is not encrypted")
	// ErrHeader indicates that a file's header is corrupt.
	ErrHeader = errors.New("sealed: the file's encryption header is corrupt")
)

// FileError records an error and the file that caused it.
type FileError struct {
	// Path names the file.
	Path string
	// Err is the underlying error.
	Err error
}

// Error implements error.
func (e *FileError) Error() string { return fmt.Sprintf("%v: %s", e.Err, e.Path) }

// Unwrap returns the underlying error.
func (e *FileError) Unwrap() error { return e.Err }

func inFile(path string, err error) error {
	if err == nil {
		return nil
	}
	return &FileError{path, err}
}
