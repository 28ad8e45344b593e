package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/backup/objstore"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// Archive is an open directory or bucket. It is safe for concurrent use.
type Archive struct {
	store retrier
	keys  *sealed.Keyring
	// bucket is nil for a directory. As an interface, it keeps the S3 client's generic code out of other packages.
	bucket Store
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
	b, isBucket := a.bucket.(*bucket)
	if !isBucket || !b.versioned.Load() {
		return ""
	}
	return "the bucket is versioned, so deleted backups remain until a lifecycle rule expires noncurrent versions"
}

// Open returns the archive at a location without accessing it. If keys are given, objects are encrypted, and an
// unencrypted one is rejected as a possible forgery.
func Open(location string, keys *sealed.Keyring) (*Archive, error) {
	location, err := objstore.Normalize(location)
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
	if errors.Is(err, objstore.ErrExists) {
		if stored, failed := a.get(ctx, name); failed == nil && bytes.Equal(stored, content) {
			err = nil
		} else if failed != nil && !objstore.IsUnreadable(failed) {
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
		if !objstore.IsDamage(err) {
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
		return nil, objstore.ErrDamaged
	}
	r := record.Decoder{Rest: object[len(objectMagic):end]}
	if format := r.Byte(); format != objectFormat && format != journalFormat {
		return nil, fmt.Errorf("%w: it has format %d", objstore.ErrNewer, format)
	}
	switch id := string(r.Bytes()); {
	case r.Bad:
		return nil, objstore.ErrDamaged
	case id == "" && keys != nil:
		return nil, fmt.Errorf("%w: it is not encrypted, and keys are given", objstore.ErrKey)
	case id != "" && keys == nil:
		return nil, fmt.Errorf("%w: it is encrypted with version %d, and no keys are given", objstore.ErrKey, sealed.VersionOf(id))
	case id != "":
		open, err := keys.OpenFile(id)
		if err != nil {
			return nil, fmt.Errorf("%w: it is encrypted with version %d, which is missing or different", objstore.ErrKey, sealed.VersionOf(id))
		}
		if r.Rest, err = open(r.Rest); err != nil {
			return nil, objstore.ErrDamaged
		}
	}
	if own := r.Bytes(); r.Bad || string(own) != name {
		return nil, fmt.Errorf("%w: it was written under another name", objstore.ErrDamaged)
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
		return fmt.Errorf("%s: %w", name, objstore.ErrDamaged)
	}
	return err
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
