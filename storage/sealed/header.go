package sealed

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
)

// A header consists of the magic string, the store key version, a nonce, and the encrypted, zero-padded data key. Its
// size is a multiple of the AES block size, so cipher blocks stay aligned in the file.
const (
	magic       = "VTSEAL01"
	headerBytes = 96
	versionAt   = len(magic)
	nonceAt     = versionAt + 4
	nonceBytes  = 12
	sealedAt    = nonceAt + nonceBytes
	// sealedBytes is the size of the data key, its padding and the GCM tag.
	sealedBytes = headerBytes - sealedAt
	tagBytes    = 16
	plainBytes  = sealedBytes - tagBytes
)

type header [headerBytes]byte

func (h *header) version() Version { return Version(binary.BigEndian.Uint32(h[versionAt:])) }

func (h *header) hasMagic() bool { return string(h[:versionAt]) == magic }

// additional returns the GCM additional data, which authenticates the magic string and the version.
func additional(v Version) []byte { return binary.BigEndian.AppendUint32([]byte(magic), uint32(v)) }

// newHeader makes a data key and seals it with the newest store key.
func (k *Keyring) newHeader() (h header, data cipher.Block, err error) {
	held := k.held.Load()
	plain := make([]byte, plainBytes)
	defer clear(plain)
	if _, err := rand.Read(plain[:KeyBytes]); err != nil {
		return h, nil, err
	}
	if data, err = aes.NewCipher(plain[:KeyBytes]); err != nil {
		return h, nil, err
	}
	copy(h[:], additional(held.newest))
	if _, err := rand.Read(h[nonceAt:sealedAt]); err != nil {
		return h, nil, err
	}
	held.aeads[held.newest].Seal(h[:sealedAt], h[nonceAt:sealedAt], plain, h[:nonceAt])
	return h, data, nil
}

// open returns the data key of a header.
func (k *Keyring) open(h *header) (cipher.Block, error) {
	if k == nil {
		return nil, ErrNoKey
	}
	held := k.held.Load()
	if held.aeads[h.version()] == nil {
		for v := range held.aeads { // the version field itself may be corrupt
			if _, err := held.open(h, v); err == nil {
				return nil, ErrHeader
			}
		}
		return nil, fmt.Errorf("%w: %d", ErrVersionMissing, h.version())
	}
	return held.open(h, h.version())
}

func (k *keys) open(h *header, v Version) (cipher.Block, error) {
	plain, err := k.aeads[v].Open(nil, h[nonceAt:sealedAt], h[sealedAt:], additional(v))
	if err != nil {
		return nil, ErrHeader
	}
	defer clear(plain)
	return aes.NewCipher(plain[:KeyBytes])
}

// sealed reports whether a header that fails authentication was nevertheless written with one of the keys. With the
// right key, most of the zero padding still decrypts to zeros.
func (k *keys) sealed(h *header) bool {
	for _, aead := range k.aeads {
		stream := aead.Seal(nil, h[nonceAt:sealedAt], make([]byte, plainBytes), nil) // encrypting zeros yields the key stream
		zeros := 0
		for i := KeyBytes; i < plainBytes; i++ {
			if stream[i] == h[sealedAt+i] {
				zeros++
			}
		}
		if zeros >= (plainBytes-KeyBytes)/2 {
			return true
		}
	}
	return false
}

// stream returns a file's key stream, starting at the given plaintext offset.
func stream(data cipher.Block, offset int64) cipher.Stream {
	var counter, skipped [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(offset)/aes.BlockSize)
	s := cipher.NewCTR(data, counter[:])
	if skip := offset % aes.BlockSize; skip > 0 {
		s.XORKeyStream(skipped[:skip], skipped[:skip])
	}
	return s
}
