package sealed

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

// KeyBytes is the length of a store key.
const KeyBytes = 32

// Version identifies a generation of the store key. Versions start at 1.
type Version uint32

// Source supplies the store keys, for example from a file or a key management service. Read returns one line per key,
// holding the version, a space and the key in base64. It is called at startup and on every reload.
type Source interface {
	Read(ctx context.Context) ([]byte, error)
}

// Keyring holds the versions of the store key. Printing it shows only the version numbers. It is safe for concurrent
// use.
type Keyring struct {
	source Source
	held   atomic.Pointer[keys]
}

type keys struct {
	newest Version
	aeads  map[Version]cipher.AEAD
}

// OpenKeyring reads the keys from their source.
func OpenKeyring(ctx context.Context, source Source) (*Keyring, error) {
	k := &Keyring{source: source}
	read, err := k.read(ctx)
	if err != nil {
		return nil, err
	}
	k.held.Store(read)
	return k, nil
}

// Reload rereads the keys from their source. It returns an error and keeps the current keys if the read fails, a
// version in needed is missing, or an existing version's key has changed.
func (k *Keyring) Reload(ctx context.Context, needed []Version) error {
	read, err := k.read(ctx)
	if err != nil {
		return err
	}
	for _, v := range needed {
		if read.aeads[v] == nil {
			return fmt.Errorf("%w: version %d is still in use; add it back and reload", ErrVersionMissing, v)
		}
	}
	for v, before := range k.held.Load().aeads {
		if now := read.aeads[v]; now != nil && !sameKey(before, now) {
			return fmt.Errorf("%w: the key of version %d has changed; give a new key a new version", ErrWrongKey, v)
		}
	}
	k.held.Store(read)
	return nil
}

// sameKey reports whether a and b use the same key.
func sameKey(a, b cipher.AEAD) bool {
	nonce := make([]byte, nonceBytes)
	if _, err := rand.Read(nonce); err != nil {
		return false
	}
	_, err := b.Open(nil, nonce, a.Seal(nil, nonce, nil, nil), nil)
	return err == nil
}

func (k *Keyring) read(ctx context.Context) (*keys, error) {
	text, err := k.source.Read(ctx)
	if err != nil {
		return nil, err
	}
	defer clear(text)
	return parseKeys(text)
}

// parseKeys parses the format described at [Source], ignoring blank lines and lines that start with #. Errors give the
// line number but never its contents.
func parseKeys(text []byte) (*keys, error) {
	k := &keys{aeads: map[Version]cipher.AEAD{}}
	for number, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if err := k.add(line); err != nil {
			return nil, fmt.Errorf("%w: line %d: %w", ErrInvalidKeys, number+1, err)
		}
	}
	if k.newest == 0 {
		return nil, fmt.Errorf("%w: no keys found", ErrInvalidKeys)
	}
	return k, nil
}

type keyError string

// Error implements error.
func (e keyError) Error() string { return string(e) }

func (k *keys) add(line string) error {
	number, text, _ := strings.Cut(line, " ")
	parsed, err := strconv.ParseUint(number, 10, 32)
	version := Version(parsed)
	if err != nil || version == 0 {
		return keyError("want a version, a space, and a key in base64")
	}
	if k.aeads[version] != nil {
		return keyError("duplicate key version")
	}
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	defer clear(key)
	if err != nil || len(key) != KeyBytes {
		return keyError("the key is not 32 bytes in base64")
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return keyError("invalid AES key")
	}
	if k.aeads[version], err = cipher.NewGCM(block); err != nil {
		return keyError("invalid AES key")
	}
	k.newest = max(k.newest, version)
	return nil
}

// Newest returns the version used to encrypt new files.
func (k *Keyring) Newest() Version { return k.held.Load().newest }

// Versions returns the available versions in ascending order.
func (k *Keyring) Versions() []Version {
	return slices.Sorted(maps.Keys(k.held.Load().aeads))
}

// String lists the versions without revealing key material.
func (k *Keyring) String() string { return fmt.Sprintf("keys %v", k.Versions()) }

// GoString is String, for %#v.
func (k *Keyring) GoString() string { return k.String() }
