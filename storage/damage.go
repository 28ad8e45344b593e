package storage

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/sealed"
)

// ErrDamaged indicates file corruption. Every block is verified against its checksum when read, so corrupt data is
// never returned.
var ErrDamaged = errors.New("storage: a file is damaged")

// The subdirectories of a store. The first two each hold a database.
const (
	StateDir = "state"
	LogDir   = "log"
	// ImportDir holds the received parts of snapshots that are not yet installed.
	ImportDir = "import"
)

// DamageError identifies a corrupt file. It wraps [ErrDamaged].
type DamageError struct {
	// Folder is StateDir or LogDir.
	Folder string
	// File is the file's path, or the directory if the file is unknown.
	File string
	// Reason describes the corruption. It never includes file contents.
	Reason string
}

// Error implements error.
func (e *DamageError) Error() string { return fmt.Sprintf("%v: %s: %s", ErrDamaged, e.File, e.Reason) }

// Unwrap returns ErrDamaged.
func (e *DamageError) Unwrap() error { return ErrDamaged }

// damageOf converts a database error to a DamageError. It returns nil for errors that do not indicate corruption, such
// as a held lock, a full disk or a newer format.
func damageOf(folder string, err error) *DamageError {
	if err == nil {
		return nil
	}
	var known *DamageError
	if errors.As(err, &known) {
		return known
	}
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil {
		return damagedTable(info.Path)
	}
	var header *sealed.FileError
	switch {
	case errors.As(err, &header) && (errors.Is(err, sealed.ErrHeader) || errors.Is(err, sealed.ErrNotEncrypted)):
		return &DamageError{folder, header.Path, header.Err.Error()}
	case pebble.IsCorruptionError(err):
		return &DamageError{folder, folder, err.Error()} // from a WAL or manifest; contains no keys
	case isOptionsMismatch(err):
		return &DamageError{folder, folder, "the OPTIONS file has settings that no release writes"}
	case errors.Is(err, os.ErrNotExist), errors.Is(err, io.ErrUnexpectedEOF):
		return &DamageError{folder, folder, "a file is missing or truncated"}
	}
	return nil
}

// isOptionsMismatch reports whether pebble has rejected a setting in its OPTIONS file, which has no checksum after a
// crash. No release sets a WAL directory or changes the merger, and pebble has checked the comparer against the manifest
// by then, so the file is corrupt. Pebble has no error type for the two names.
func isOptionsMismatch(err error) bool {
	return errors.As(err, new(pebble.ErrMissingWALRecoveryDir)) || strings.Contains(err.Error(), " name from options ")
}

// damagedTable returns the error for a corrupt sstable. It infers the database from the path, because some callers
// operate on both databases at once.
func damagedTable(path string) *DamageError {
	folder := StateDir
	if filepath.Base(filepath.Dir(path)) == LogDir {
		folder = LogDir
	}
	return &DamageError{folder, path, "block checksum mismatch, or the file is missing"}
}

// orDamage returns err, converted to a DamageError if it indicates corruption.
func orDamage(folder string, err error) error {
	if d := damageOf(folder, err); d != nil {
		return d
	}
	return err
}
