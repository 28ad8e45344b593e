package membership

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/memberlist"
)

// maxKeys bounds the keys that are tried on each message.
const maxKeys = 8

// ErrKeys means that the gossip keys are invalid.
var ErrKeys = errors.New("membership: want 1 to 8 keys of 16, 24 or 32 bytes in base64, one a line")

// ParseKeys parses a key file with one base64 key per line, primary key first. It skips empty lines and lines that
// start with #. Errors never include the file's contents.
func ParseKeys(file []byte) (keys [][]byte, err error) {
	for number, line := range bytes.Split(file, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(string(line))
		if err != nil || memberlist.ValidateKey(key) != nil {
			return nil, fmt.Errorf("%w: line %d", ErrKeys, number+1)
		}
		keys = append(keys, key)
	}
	return keys, checkKeys(keys)
}

func checkKeys(keys [][]byte) error {
	if len(keys) == 0 || len(keys) > maxKeys {
		return ErrKeys
	}
	for _, key := range keys {
		if memberlist.ValidateKey(key) != nil {
			return ErrKeys
		}
	}
	return nil
}

// Rotate replaces the keys at run time. To change a key without downtime, give every node [old, new], then [new, old],
// then [new]. It fails if gossip is unencrypted.
func (g *Gossip) Rotate(keys [][]byte) error {
	if err := checkKeys(keys); err != nil {
		return err
	}
	if g.ring == nil {
		return fmt.Errorf("%w: gossip is not encrypted on this node", ErrKeys)
	}
	g.rotating.Lock()
	defer g.rotating.Unlock()
	for _, key := range keys {
		if err := g.ring.AddKey(bytes.Clone(key)); err != nil {
			return err
		}
	}
	if err := g.ring.UseKey(keys[0]); err != nil {
		return err
	}
	for _, old := range slices.Clone(g.ring.GetKeys()) { // RemoveKey modifies the ring's slice
		if !slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, old) }) {
			if err := g.ring.RemoveKey(old); err != nil {
				return err
			}
		}
	}
	return nil
}
