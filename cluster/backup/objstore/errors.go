package objstore

import "errors"

// These errors are wrapped with the name of the object.
var (
	// ErrMissing means that the object does not exist.
	ErrMissing = errors.New("it is missing")
	// ErrDamaged means that the object differs from what was written.
	ErrDamaged = errors.New("it is damaged")
	// ErrKey means that the keys cannot decrypt the object.
	ErrKey = errors.New("the keys do not fit")
	// ErrNewer means that the object has a format that this release cannot read.
	ErrNewer = errors.New("a newer build is needed")
	// ErrExists means that the name is taken by a different object.
	ErrExists = errors.New("it already exists")
	// ErrRejected matches errors that a retry cannot fix, such as a missing permission or a full disk.
	ErrRejected = errors.New("the archive rejected the request")
)

// IsDamage reports whether err means that an object is missing or corrupt, rather than that the archive could not be
// read.
func IsDamage(err error) bool { return errors.Is(err, ErrMissing) || errors.Is(err, ErrDamaged) }

// IsUnreadable reports whether err means that this process cannot read an object, however often it tries.
func IsUnreadable(err error) bool {
	return IsDamage(err) || errors.Is(err, ErrKey) || errors.Is(err, ErrNewer)
}
