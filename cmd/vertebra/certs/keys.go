package certs

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"slices"

	"vertebra/cluster/membership"
	"vertebra/cmd/vertebra/textfile"
	"vertebra/storage/sealed"
)

// Fingerprint returns a short identifier of a gossip key that does not reveal the key.
func Fingerprint(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:4])
}

// Fingerprints returns the fingerprint of each key, in order.
func Fingerprints(keys [][]byte) []string {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = Fingerprint(key)
	}
	return names
}

// AddKey adds a gossip key for decryption only, unless it is already present, and returns all keys. It returns
// membership.ErrKeys if the resulting set is invalid.
func AddKey(dir string, key []byte) ([][]byte, error) {
	return changeKeys(dir, func(keys [][]byte) ([][]byte, error) {
		if slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }) {
			return keys, nil
		}
		return append(keys, key), nil
	})
}

// UseKey makes a key the primary key, which encrypts gossip, and returns all keys. Every node must already have the
// key. It returns [ErrInvalid] if no key has the fingerprint.
func UseKey(dir, fingerprint string) ([][]byte, error) {
	return changeKeys(dir, func(keys [][]byte) ([][]byte, error) {
		i, err := find(keys, fingerprint)
		if err != nil {
			return nil, err
		}
		key := keys[i]
		return slices.Insert(slices.Delete(keys, i, i+1), 0, key), nil
	})
}

// RemoveKey removes a gossip key and returns the rest. It returns [ErrInvalid] for an unknown key or the primary key.
func RemoveKey(dir, fingerprint string) ([][]byte, error) {
	return changeKeys(dir, func(keys [][]byte) ([][]byte, error) {
		i, err := find(keys, fingerprint)
		if err == nil && i == 0 {
			err = fmt.Errorf("%w: %s is the primary key: use another first", ErrInvalid, fingerprint)
		}
		if err != nil {
			return nil, err
		}
		return slices.Delete(keys, i, i+1), nil
	})
}

func find(keys [][]byte, fingerprint string) (int, error) {
	i := slices.IndexFunc(keys, func(k []byte) bool { return Fingerprint(k) == fingerprint })
	if i < 0 {
		return 0, fmt.Errorf("%w: there is no key %.20q", ErrInvalid, fingerprint)
	}
	return i, nil
}

// Keys reads the gossip keys in dir.
func Keys(dir string) ([][]byte, error) { return (&Directory{dir: dir}).GossipKeys() }

func changeKeys(dir string, change func([][]byte) ([][]byte, error)) ([][]byte, error) {
	keys, err := Keys(dir)
	if err != nil {
		return nil, err
	}
	if keys, err = change(keys); err != nil {
		return nil, err
	}
	text := []byte("# The first key encrypts; all keys decrypt.\n")
	for _, key := range keys {
		text = append(base64.StdEncoding.AppendEncode(text, key), '\n')
	}
	if _, err := membership.ParseKeys(text); err != nil {
		return nil, err
	}
	return keys, putFile(filepath.Join(dir, keysFile), text)
}

// ReadKey reads a single gossip key from a private file.
func ReadKey(path string) ([]byte, error) {
	if err := sealed.CheckPrivate(path); err != nil {
		return nil, err
	}
	data, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	keys, err := membership.ParseKeys(data)
	if err == nil && len(keys) != 1 {
		err = membership.ErrKeys
	}
	if err != nil {
		return nil, err
	}
	return keys[0], nil
}
