package paging

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"sync/atomic"

	"vertebra/storage/record"
)

const (
	// sealedPrefix starts a sealed cursor.
	sealedPrefix = "s"
	// paddingBytes is the multiple to which a cursor is padded, so that its length says little about its position.
	paddingBytes = 64
)

// List identifies a list. A cursor opens only for the list for which it was sealed.
type List struct {
	// Name is the name of the operation, followed by the criteria that select the items. The page size is not one.
	Name []string
	// Invalid is the error for a cursor that does not belong to the list.
	Invalid error
}

// Cursor is the place at which a list continues.
type Cursor struct {
	// Position is that of the last item of the previous page, or "" at the start.
	Position string
	// Note saves the next page work that an earlier page has done.
	Note string
}

// Pager seals and opens cursors with AES-256-GCM. The keys derive from a secret of the cluster, so a cursor works on
// every node and never expires. The nonce is a keyed hash of the list and the content: it needs no state, and equal
// requests get equal responses. A Pager is safe for concurrent use.
type Pager struct {
	secret func(context.Context) ([]byte, error)
	keys   atomic.Pointer[keys]
}

type keys struct {
	aead  cipher.AEAD
	nonce []byte
}

// New returns a Pager. It calls secret until that succeeds, and secret must return the same on every node.
func New(secret func(context.Context) ([]byte, error)) *Pager {
	return &Pager{secret: secret}
}

func (p *Pager) load(ctx context.Context) (*keys, error) {
	if k := p.keys.Load(); k != nil {
		return k, nil
	}
	secret, err := p.secret(ctx)
	if err != nil {
		return nil, err
	}
	derived, err := hkdf.Key(sha256.New, secret, nil, "vertebra cursors", 64)
	if err != nil {
		return nil, fmt.Errorf("paging: %w", err)
	}
	block, err := aes.NewCipher(derived[:32])
	if err != nil {
		return nil, fmt.Errorf("paging: %w", err)
	}
	k := &keys{nonce: derived[32:]}
	if k.aead, err = cipher.NewGCM(block); err != nil {
		return nil, fmt.Errorf("paging: %w", err)
	}
	p.keys.Store(k)
	return k, nil
}

// Seal returns the text of a cursor, which needs no escaping in a URL.
func (p *Pager) Seal(ctx context.Context, l List, c Cursor) (string, error) {
	k, err := p.load(ctx)
	if err != nil {
		return "", err
	}
	name, content := join(l.Name...), join(c.Position, c.Note)
	content = append(content, make([]byte, -len(content)&(paddingBytes-1))...)
	mac := hmac.New(sha256.New, k.nonce)
	mac.Write(record.AppendBytes(nil, name))
	mac.Write(content)
	nonce := mac.Sum(nil)[:k.aead.NonceSize()]
	return sealedPrefix + base64.RawURLEncoding.EncodeToString(k.aead.Seal(bytes.Clone(nonce), nonce, content, name)), nil
}

// Open returns the cursor that a client sent. An empty text is the start of the list.
func (p *Pager) Open(ctx context.Context, l List, text string) (Cursor, error) {
	if text == "" {
		return Cursor{}, nil
	}
	encoded, isSealed := strings.CutPrefix(text, sealedPrefix)
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	if !isSealed || err != nil || len(sealed) < paddingBytes {
		return Cursor{}, l.Invalid
	}
	k, err := p.load(ctx)
	if err != nil {
		return Cursor{}, err
	}
	size := k.aead.NonceSize()
	content, err := k.aead.Open(nil, sealed[:size], sealed[size:], join(l.Name...))
	if err != nil {
		return Cursor{}, l.Invalid
	}
	d := record.Decoder{Rest: content}
	return Cursor{Position: string(d.Bytes()), Note: string(d.Bytes())}, nil
}

// join encodes each part after its length, so that different parts cannot give the same result.
func join(parts ...string) (b []byte) {
	for _, part := range parts {
		b = record.AppendBytes(b, part)
	}
	return b
}
