package audit

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"vertebra/storage/record"
)

// Hash is a SHA-256 hash.
type Hash = [sha256.Size]byte

// LinkKind is the event that a link of a home's chain records. The numbers are stored.
type LinkKind byte

// The kinds of link.
const (
	// LinkStart is the first link. Every block that is written after its Latest must be signed.
	LinkStart LinkKind = 1
	// LinkVolume seals a volume.
	LinkVolume LinkKind = 2
	// LinkExpiry records that the volume of link Target has expired.
	LinkExpiry LinkKind = 3
	// LinkBreak records that the chain was found to have lost its end, which had reached link Target.
	LinkBreak LinkKind = 4
)

// Link is one signed element of a home's hash chain. It names no patient and no user, so it is kept for ever.
type Link struct {
	Kind LinkKind
	// Number counts the links of a home from 1, and Previous is the hash of the link before.
	Number   uint64
	Previous Hash
	// Time is when the link was added. All times are in Unix seconds.
	Time   int64
	Target uint64

	// Manifest is the hash of a volume's encoded manifest, which has the hashes of its pages.
	Manifest Hash
	// Earliest and Latest bound the times of the volume's entries, and Expires is the end of its retention.
	Earliest, Latest, Expires int64
	// Entries counts the volume's entries. Unsigned of them come from blocks that an earlier release wrote. Forged counts
	// the blocks that had already been changed or inserted when they were sealed.
	Entries, Unsigned, Forged uint64
}

const (
	linkVersion = 1
	signsLink   = "vertebra audit link\n"
	// tagBytes is the length of a block's authentication tag.
	tagBytes = 16
)

// Keys holds the keys of the replicated log. They derive from the cluster's audit secret, so they are the same on all
// nodes, after a restore, and after the disks' keys have been rotated. It is safe for concurrent use.
type Keys struct {
	secret, blocks []byte
	links          ed25519.PrivateKey
}

// NewKeys derives the keys from the audit secret.
func NewKeys(secret []byte) (*Keys, error) {
	derived, err := hkdf.Key(sha256.New, secret, nil, "vertebra audit chain", ed25519.SeedSize+sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	return &Keys{secret, derived[ed25519.SeedSize:], ed25519.NewKeyFromSeed(derived[:ed25519.SeedSize])}, nil
}

// Public returns the key that verifies links.
func (k *Keys) Public() ed25519.PublicKey { return k.links.Public().(ed25519.PublicKey) }

// SignLink returns the encoding of a link. Its signature also covers the home.
func (k *Keys) SignLink(home record.Subject, l *Link) []byte {
	b := append(append([]byte{linkVersion, byte(l.Kind)}, l.Previous[:]...), l.Manifest[:]...)
	for _, n := range [...]uint64{l.Number, l.Target, l.Entries, l.Unsigned, l.Forged} {
		b = binary.AppendUvarint(b, n)
	}
	for _, at := range [...]int64{l.Time, l.Earliest, l.Latest, l.Expires} {
		b = binary.AppendVarint(b, at)
	}
	return append(b, sign(k.links, signsLink, []byte(home), b)...)
}

// DecodeLink decodes a link without checking its signature.
func DecodeLink(body []byte) (l Link, err error) {
	c := record.Decoder{Rest: body}
	version := c.Byte()
	l.Kind = LinkKind(c.Byte())
	copy(l.Previous[:], c.Take(sha256.Size))
	copy(l.Manifest[:], c.Take(sha256.Size))
	l.Number, l.Target, l.Entries, l.Unsigned, l.Forged = c.Uvarint(), c.Uvarint(), c.Uvarint(), c.Uvarint(), c.Uvarint()
	l.Time, l.Earliest, l.Latest, l.Expires = c.Varint(), c.Varint(), c.Varint(), c.Varint()
	if version != linkVersion || c.Bad || len(c.Rest) != ed25519.SignatureSize {
		return Link{}, ErrCorrupt
	}
	return l, nil
}

// OpenLink decodes a link, and reports whether it was signed as the given link of the home.
func (k *Keys) OpenLink(home record.Subject, number uint64, body []byte) (Link, bool) {
	l, err := DecodeLink(body)
	if err != nil || l.Number != number {
		return Link{}, false
	}
	end := len(body) - ed25519.SignatureSize
	if !isSigned(k.Public(), body[end:], signsLink, []byte(home), body[:end]) {
		return Link{}, false
	}
	return l, true
}

// SignBlock returns the attributes of a block's record: its expiry, and a tag that covers that, the key and the body.
func (k *Keys) SignBlock(key record.Key, body []byte, expires time.Time) []byte {
	attributes := binary.AppendVarint(nil, expires.Unix())
	mac := hmac.New(sha256.New, k.blocks)
	mac.Write(signedText("", [][]byte{[]byte(key.Subject), []byte(key.Rest), attributes}))
	mac.Write(body)
	return append(attributes, mac.Sum(nil)[:tagBytes]...)
}

// CheckBlock reports whether a block's record is as a node signed it, and returns its expiry if so.
func (k *Keys) CheckBlock(rec record.Record) (expires time.Time, ok bool) {
	seconds, _ := binary.Varint(rec.Attributes)
	expires = time.Unix(seconds, 0)
	return expires, hmac.Equal(rec.Attributes, k.SignBlock(rec.Key, rec.Body, expires))
}

// SealObject returns the object for a volume: its signed link, and then its pages, encrypted. The key is unique to the
// link, which determines the pages, so the nonce is constant and a repeated upload writes the same bytes.
func (k *Keys) SealObject(link []byte, pages [][]byte) ([]byte, error) {
	seal, err := newSeal(k.secret, link)
	if err != nil {
		return nil, err
	}
	var plain []byte
	for _, page := range pages {
		plain = record.AppendBytes(plain, page)
	}
	return seal.Seal(record.AppendBytes(nil, link), make([]byte, seal.NonceSize()), plain, nil), nil
}

// OpenObject is the inverse of SealObject.
func (k *Keys) OpenObject(object []byte) (link []byte, pages [][]byte, err error) {
	c := record.Decoder{Rest: object}
	link = c.Bytes()
	seal, err := newSeal(k.secret, link)
	if err != nil {
		return nil, nil, err
	}
	if c.Rest, err = seal.Open(nil, make([]byte, seal.NonceSize()), c.Rest, nil); err != nil {
		return nil, nil, ErrCorrupt
	}
	for len(c.Rest) > 0 {
		pages = append(pages, c.Bytes())
	}
	if c.Bad {
		return nil, nil, ErrCorrupt
	}
	return link, pages, nil
}
