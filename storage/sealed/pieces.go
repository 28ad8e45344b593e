package sealed

import (
	"crypto/cipher"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"sync/atomic"
)

// ErrPiece indicates that a piece of a file failed authentication.
var ErrPiece = errors.New("sealed: a piece of a file is damaged")

// counterBytes is the size of the counter that precedes each piece and forms its nonce.
const counterBytes = 4

// NewFile generates a data key for a file that the caller writes itself, and returns a function that encrypts one piece
// of the file with AES-256-GCM. The id is the file's header as text; the caller must store it and pass it to OpenFile.
func (k *Keyring) NewFile() (id string, seal func(piece []byte) []byte, err error) {
	h, data, err := k.newHeader()
	if err != nil {
		return "", nil, err
	}
	aead, err := cipher.NewGCM(data)
	if err != nil {
		return "", nil, err
	}
	var count atomic.Uint32 // cannot wrap: a file is smaller than 4 GiB
	return base64.RawURLEncoding.EncodeToString(h[:]), func(piece []byte) []byte {
		out := make([]byte, counterBytes, counterBytes+len(piece)+tagBytes)
		binary.BigEndian.PutUint32(out, count.Add(1))
		return aead.Seal(out, pieceNonce(out), piece, nil)
	}, nil
}

func pieceNonce(sealed []byte) []byte {
	nonce := make([]byte, nonceBytes)
	copy(nonce, sealed[:counterBytes])
	return nonce
}

// OpenFile returns a function that decrypts the pieces of the file with the given id.
func (k *Keyring) OpenFile(id string) (open func(sealed []byte) ([]byte, error), err error) {
	h, err := decodeID(id)
	if err != nil {
		return nil, err
	}
	data, err := k.open(&h)
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCM(data)
	if err != nil {
		return nil, err
	}
	return func(sealed []byte) ([]byte, error) {
		if len(sealed) < counterBytes+tagBytes {
			return nil, ErrPiece
		}
		out, err := aead.Open(nil, pieceNonce(sealed), sealed[counterBytes:], nil)
		if err != nil {
			return nil, ErrPiece
		}
		return out, nil
	}, nil
}

// VersionOf returns the key version in a file's id, or 0 if id is not that of an encrypted file.
func VersionOf(id string) Version {
	h, err := decodeID(id)
	if err != nil {
		return 0
	}
	return h.version()
}

func decodeID(id string) (h header, err error) {
	raw, err := base64.RawURLEncoding.DecodeString(id)
	if err != nil || len(raw) != headerBytes {
		return h, ErrHeader
	}
	copy(h[:], raw)
	if !h.hasMagic() {
		return h, ErrHeader
	}
	return h, nil
}
