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

// hashBytes is the length of a truncated keyed hash. Collisions are negligible at 128 bits.
const hashBytes = 16

// SubjectHash is the keyed hash that represents a patient in a node's log. The key prevents recovering it by trying
// every NHS number.
type SubjectHash [hashBytes]byte

// hasher computes keyed hashes. It is not safe for concurrent use.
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

// newSeal returns the cipher for a segment. Sequence numbers are the nonces, and are reused after a failed write. That
// is safe because each segment derives its own key from its salt.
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
