package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"

	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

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

// Archive is an open directory or bucket. It is safe for concurrent use.
type Archive struct {
	store  retrier
	keys   *sealed.Keyring
	bucket *bucket // nil for a directory
	pace   func(ctx context.Context, bytes int) error
}

// WithStore returns a copy of the archive that sends each attempt at a request to wrap's result.
func (a Archive) WithStore(wrap func(Store) Store) *Archive {
	a.store.store = wrap(a.store.store)
	return &a
}

// WithRetryLog returns a copy of the archive that calls log, from any goroutine, before it retries a request.
func (a Archive) WithRetryLog(log func(error)) *Archive {
	a.store.onRetry = log
	return &a
}

// WithPace returns a copy of the archive that calls pace after reading each object.
func (a Archive) WithPace(pace func(ctx context.Context, bytes int) error) *Archive {
	a.pace = pace
	return &a
}

// VersioningWarning returns a message for the operator if deletions have turned out to free no space, or else "".
func (a *Archive) VersioningWarning() string {
	if a.bucket == nil || !a.bucket.versioned.Load() {
		return ""
	}
	return "the bucket is versioned, so deleted backups remain until a lifecycle rule expires noncurrent versions"
}

// Normalize returns the canonical form of a location, which is a directory or s3://BUCKET/PREFIX. It makes a path
// absolute.
func Normalize(location string) (string, error) {
	location = strings.TrimSpace(location)
	scheme, rest, isURL := strings.Cut(location, "://")
	switch {
	case location == "":
		return "", errors.New("no folder or bucket is named")
	case !isURL:
		return filepath.Abs(location)
	case strings.EqualFold(scheme, "s3"):
		at, err := parseBucket(rest)
		return at.String(), err
	}
	return "", fmt.Errorf("%s:// is not known: an archive is a folder or s3://BUCKET/PREFIX", scheme)
}

// Open returns the archive at a location without accessing it. If keys are given, objects are encrypted, and an
// unencrypted one is rejected as a possible forgery.
func Open(location string, keys *sealed.Keyring) (*Archive, error) {
	location, err := Normalize(location)
	if err != nil {
		return nil, err
	}
	rest, isBucket := strings.CutPrefix(location, "s3://")
	if !isBucket {
		return &Archive{store: retrier{store: newFolder(location)}, keys: keys}, nil
	}
	bucket, err := openBucket(rest)
	return &Archive{store: retrier{store: bucket}, keys: keys, bucket: bucket}, err
}

// An object has this layout:
//
//	magic | format byte | uvarint length, ID of the data key | body | SHA-256 of everything before
//	body: uvarint length, the object's name | content
//
// The body is encrypted if the ID is not empty. The checksum distinguishes corruption from a wrong key, and the name
// prevents one object from being substituted for another.
const (
	objectMagic  = "vertebra archive"
	objectFormat = 1
	// journalFormat has the same envelope. It makes releases without journals report ErrNewer instead of ErrDamaged.
	journalFormat = 2
)

// put creates an object and returns its stored size. It also succeeds if an object with the same content exists, as
// happens when a response is lost and the request is retried.
func (a *Archive) put(ctx context.Context, name string, content []byte) (int64, error) {
	return a.putFormat(ctx, name, objectFormat, content)
}

func (a *Archive) putFormat(ctx context.Context, name string, format byte, content []byte) (int64, error) {
	body := append(record.AppendBytes(make([]byte, 0, len(name)+len(content)+binary.MaxVarintLen32), name), content...)
	id := ""
	if a.keys != nil {
		var seal func([]byte) []byte
		var err error
		if id, seal, err = a.keys.NewFile(); err != nil {
			return 0, err
		}
		body = seal(body)
	}
	object := make([]byte, 0, len(objectMagic)+len(id)+len(body)+2*sha256.Size)
	object = append(append(object, objectMagic...), format)
	object = append(record.AppendBytes(object, id), body...)
	sum := sha256.Sum256(object)
	object = append(object, sum[:]...)
	err := a.store.create(ctx, name, object)
	if errors.Is(err, ErrExists) {
		if stored, failed := a.get(ctx, name); failed == nil && bytes.Equal(stored, content) {
			err = nil
		} else if failed != nil && !IsUnreadable(failed) {
			err = failed
		}
	}
	if err != nil {
		return 0, fmt.Errorf("writing %s: %w", name, err)
	}
	return int64(len(object)), nil
}

// get reads an object. It reports it as missing or damaged only if a second request agrees.
func (a *Archive) get(ctx context.Context, name string) (content []byte, err error) {
	for range 2 {
		if content, err = a.store.get(ctx, name); err == nil {
			content, err = decodeObject(name, content, a.keys)
		}
		if !IsDamage(err) {
			break
		}
	}
	if err == nil && a.pace != nil {
		err = a.pace(ctx, len(content))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return content, nil
}

func decodeObject(name string, object []byte, keys *sealed.Keyring) ([]byte, error) {
	end := len(object) - sha256.Size
	if end <= len(objectMagic) || !bytes.HasPrefix(object, []byte(objectMagic)) || sha256.Sum256(object[:end]) != [sha256.Size]byte(object[end:]) {
		return nil, ErrDamaged
	}
	r := record.Decoder{Rest: object[len(objectMagic):end]}
	if format := r.Byte(); format != objectFormat && format != journalFormat {
		return nil, fmt.Errorf("%w: it has format %d", ErrNewer, format)
	}
	switch id := string(r.Bytes()); {
	case r.Bad:
		return nil, ErrDamaged
	case id == "" && keys != nil:
		return nil, fmt.Errorf("%w: it is not encrypted, and keys are given", ErrKey)
	case id != "" && keys == nil:
		return nil, fmt.Errorf("%w: it is encrypted with version %d, and no keys are given", ErrKey, sealed.VersionOf(id))
	case id != "":
		open, err := keys.OpenFile(id)
		if err != nil {
			return nil, fmt.Errorf("%w: it is encrypted with version %d, which is missing or different", ErrKey, sealed.VersionOf(id))
		}
		if r.Rest, err = open(r.Rest); err != nil {
			return nil, ErrDamaged
		}
	}
	if own := r.Bytes(); r.Bad || string(own) != name {
		return nil, fmt.Errorf("%w: it was written under another name", ErrDamaged)
	}
	return r.Rest, nil
}

func (a *Archive) putJSON(ctx context.Context, name string, value any) error {
	content, err := json.Marshal(value)
	if err == nil {
		_, err = a.put(ctx, name, content)
	}
	return err
}

func (a *Archive) getJSON(ctx context.Context, name string, into any) error {
	content, err := a.get(ctx, name)
	if err == nil && json.Unmarshal(content, into) != nil {
		return fmt.Errorf("%s: %w", name, ErrDamaged)
	}
	return err
}

// IsDamage reports whether err means that an object is missing or corrupt, rather than that the archive could not be
// read.
func IsDamage(err error) bool { return errors.Is(err, ErrMissing) || errors.Is(err, ErrDamaged) }

// IsUnreadable reports whether err means that this process cannot read an object, however often it tries.
func IsUnreadable(err error) bool {
	return IsDamage(err) || errors.Is(err, ErrKey) || errors.Is(err, ErrNewer)
}

// forEach calls do for 0 to n-1, at most limit at a time, and stops at the first error.
func forEach(ctx context.Context, n, limit int, do func(ctx context.Context, i int) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	for i := 0; i < n && running.Err() == nil; i++ {
		group.Go(func() error { return do(running, i) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}
