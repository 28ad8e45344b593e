package index

import "errors"

// The errors of package engine. They are here so that a package can report them without linking bleve.
var (
	// ErrClosed indicates that the engine is closed.
	ErrClosed = errors.New("index: closed")
	// ErrFailed indicates that background indexing has stopped. Updates and searches fail until the engine is reopened.
	// No data is lost, because the caller replays from the persisted positions.
	ErrFailed = errors.New("index: failed")
	// ErrUnknownProfile indicates that an update's profile is not in Options.Profiles.
	ErrUnknownProfile = errors.New("index: unknown profile")
	// ErrOutdated indicates that the index was built in a different format. Remove its directory and rebuild it.
	ErrOutdated = errors.New("index: the folder has an earlier format")
	// ErrNoKey indicates that a file is encrypted but no Sealer is configured.
	ErrNoKey = errors.New("index: the file is encrypted, and there is no key")
	// ErrDamaged indicates that a file is corrupt.
	ErrDamaged = errors.New("index: the file is damaged")
	// ErrNotSealed indicates that a Sealer is configured but a file is not encrypted.
	ErrNotSealed = errors.New("index: the file is not encrypted")
)
