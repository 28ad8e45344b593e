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

	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// The errors of objects. Each comes with the object's name.
var (
	// ErrMissing: there is no such object.
	ErrMissing = errors.New("it is missing")
	// ErrDamaged: the object is not what was written under its name.
	ErrDamaged = errors.New("it is damaged")
	// ErrKey: the keys do not open the object.
	ErrKey = errors.New("the keys do not fit")
	// ErrNewer: a newer build wrote it.
	ErrNewer = errors.New("a newer build is needed")
)

// store keeps objects under names with slashes. It is safe for concurrent use.
type store interface {
	// put writes an object whole and durably, or not at all.
	put(ctx context.Context, name string, content []byte) error
	// get returns ErrMissing where there is none.
	get(ctx context.Context, name string) ([]byte, error)
	// list returns the objects and folders directly in a folder, in the order of their names; none where it does not exist.
	list(ctx context.Context, folder string) ([]item, error)
	// remove removes objects, and their folders where these become empty. One that is not there is no error.
	remove(ctx context.Context, names ...string) error
}

// item is an object or a folder, by its name within its own folder.
type item struct {
	name   string
	bytes  int64
	folder bool
}

// maxObjectBytes bounds what is read as one object. The largest is a part of a snapshot, of some 32 MiB.
const maxObjectBytes = 256 << 20

// Archive is an open folder or bucket. It is safe for concurrent use.
type Archive struct {
	store store
	keys  *sealed.Keyring
}

// Normalize returns the one form of a location, which is a folder or s3://BUCKET/PREFIX. A folder is made absolute.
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

// Open returns the archive at a location, and touches nothing yet. With keys every object is encrypted, and one in the clear
// is refused: it could be a forgery.
func Open(location string, keys *sealed.Keyring) (*Archive, error) {
	location, err := Normalize(location)
	if err != nil {
		return nil, err
	}
	rest, isBucket := strings.CutPrefix(location, "s3://")
	if !isBucket {
		return &Archive{newFolder(location), keys}, nil
	}
	bucket, err := openBucket(rest)
	return &Archive{bucket, keys}, err
}

// An object is
//
//	magic | format byte | uvarint length, id of the data key | body | SHA-256 of all before
//	body: uvarint length, the object's name | content
//
// The body is sealed where the id is not empty. The checksum tells damage from a wrong key; the name keeps one object from
// standing in for another.
const (
	objectMagic  = "vertebra archive"
	objectFormat = 1
)

// put writes an object, and returns how many bytes it takes.
func (a *Archive) put(ctx context.Context, name string, content []byte) (int64, error) {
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
	object = append(append(object, objectMagic...), objectFormat)
	object = append(record.AppendBytes(object, id), body...)
	sum := sha256.Sum256(object)
	object = append(object, sum[:]...)
	if err := a.store.put(ctx, name, object); err != nil {
		return 0, fmt.Errorf("writing %s: %w", name, err)
	}
	return int64(len(object)), nil
}

func (a *Archive) get(ctx context.Context, name string) (content []byte, err error) {
	object, err := a.store.get(ctx, name)
	if err == nil {
		content, err = decodeObject(name, object, a.keys)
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
	r := record.Cutter{Rest: object[len(objectMagic):end]}
	if format := r.Byte(); format != objectFormat {
		return nil, fmt.Errorf("%w: it is of format %d", ErrNewer, format)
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
			return nil, fmt.Errorf("%w: it is encrypted with version %d, which is missing or another key", ErrKey, sealed.VersionOf(id))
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

// IsFinding reports whether an error says that the archive lacks something or has it wrong, and not that it could not be read.
func IsFinding(err error) bool { return errors.Is(err, ErrMissing) || errors.Is(err, ErrDamaged) }
