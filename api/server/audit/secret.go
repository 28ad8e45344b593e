package audit

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"hash"

	"vertebra/storage/record"
)

// SecretBytes is the length of a cluster's audit secret.
const SecretBytes = 32

// hashBytes is how much is kept of a person's keyed hash: nobody meets in 128 bits.
const hashBytes = 16

// SubjectHash is what stands for a person in a node's log: who has not the cluster's secret
// cannot tell whom, though all the numbers there are can be tried.
type SubjectHash [hashBytes]byte

// hasher makes keyed hashes. One goroutine uses it.
type hasher struct {
	key     []byte
	mac     hash.Hash
	scratch [sha256.Size]byte
	subject []byte
}

func newHasher(secret []byte) (*hasher, error) {
	key, err := hkdf.Key(sha256.New, secret, nil, "vertebra audit subjects", sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	return hasherOf(key), nil
}

func hasherOf(key []byte) *hasher { return &hasher{key: key, mac: hmac.New(sha256.New, key)} }

func (h *hasher) append(b []byte, s record.Subject) []byte {
	h.mac.Reset()
	h.subject = append(h.subject[:0], s...)
	h.mac.Write(h.subject)
	return append(b, h.mac.Sum(h.scratch[:0])[:hashBytes]...)
}

// newSeal returns the cipher of one segment. Each segment has a salt and so a key of its
// own: a frame's number is never used twice as a nonce with one key, although a number is
// given again after a write has failed.
func newSeal(secret, salt []byte) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, secret, salt, "vertebra audit frames", 32)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	return cipher.NewGCM(block)
}
