package audit

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"

	"vertebra/storage/record"
)

// A segment is a sequence of frames:
//
//	size    4 bytes   length of the rest of the frame
//	kind    1
//	number  8         sequence number, consecutive across segments
//	body
//	link    32        SHA-256 of the previous link and this frame's other fields
//
// Integers are big-endian. The first frame of a segment is its header.
const (
	kindHead       byte = 1
	kindAccess     byte = 2
	kindCheckpoint byte = 3
	kindShipping   byte = 4 // a Round has started
	kindShipped    byte = 5 // shipping has finished, up to a sequence number

	linkBytes     = sha256.Size
	frameOverhead = 4 + 1 + 8 + linkBytes
	// maxFrame limits the size of a frame. It exceeds the largest entry that maxText and maxSubjects allow.
	maxFrame = 32 << 10
)

// link is a hash in the chain of frames.
type link [linkBytes]byte

// frame is a decoded frame. Its slices alias the segment's data.
type frame struct {
	at     int64 // offset in the segment
	size   int   // total length
	kind   byte
	number uint64
	body   []byte
	raw    []byte // the bytes before the link
	link   link
}

// errTorn means that the data ends within a frame.
var errTorn = errors.New("audit: torn frame")

// decodeFrame reads the frame that b begins with.
func decodeFrame(b []byte, at int64) (frame, error) {
	if len(b) < frameOverhead {
		return frame{}, errTorn
	}
	size := int(binary.BigEndian.Uint32(b)) + 4
	if size < frameOverhead || size > maxFrame {
		return frame{}, ErrCorrupt
	}
	if size > len(b) {
		return frame{}, errTorn
	}
	raw := b[:size-linkBytes]
	return frame{
		at: at, size: size, kind: raw[4], number: binary.BigEndian.Uint64(raw[5:]),
		body: raw[13:], raw: raw, link: link(b[size-linkBytes : size]),
	}, nil
}

// chain numbers frames and computes their links. It is not safe for concurrent use.
type chain struct {
	hash hash.Hash
	last link
	// number is the sequence number of the last frame.
	number uint64
}

func newChain(last link, number uint64) *chain {
	return &chain{hash: sha256.New(), last: last, number: number}
}

// begin appends the size placeholder, kind and number of the next frame.
func (c *chain) begin(b []byte, kind byte) []byte {
	c.number++
	b = append(b, 0, 0, 0, 0, kind)
	return binary.BigEndian.AppendUint64(b, c.number)
}

// end sets the size of the frame that starts at b[at], and appends its link.
func (c *chain) end(b []byte, at int) []byte {
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4+linkBytes))
	c.hash.Reset()
	c.hash.Write(c.last[:])
	c.hash.Write(b[at:])
	c.hash.Sum(c.last[:0])
	return append(b, c.last[:]...)
}

func linkOf(before link, raw []byte) link {
	h := sha256.New()
	h.Write(before[:])
	h.Write(raw)
	return link(h.Sum(nil))
}

// segmentHeader is the body of a segment's first frame.
type segmentHeader struct {
	log     string
	segment uint64
	// time is the segment's creation time on the local clock, in Unix microseconds.
	time int64
	salt [32]byte
	// before is the last link of the previous segment, and beforeBytes its valid length. Any further bytes come from a
	// failed or torn write, and are ignored.
	before      link
	beforeBytes uint64
	// beforeSegment is the number of the previous segment, or 0 if there is none.
	beforeSegment uint64
	// shipped is the last sequence number stored in the shards. shipping marks the newest unfinished round, or is 0.
	shipped, shipping uint64
	key               ed25519.PublicKey
}

func (h *segmentHeader) append(b []byte) []byte {
	b = append(b, 1)
	b = appendText(b, h.log)
	for _, n := range [...]uint64{h.segment, uint64(h.time), h.beforeSegment, h.beforeBytes, h.shipped, h.shipping} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	b = append(b, h.salt[:]...)
	b = append(b, h.before[:]...)
	return append(b, h.key...)
}

// decodeHeader decodes a segment header, and also returns its signed bytes and their signature.
func decodeHeader(body []byte) (h segmentHeader, signed, signature []byte, err error) {
	c := record.Decoder{Rest: body}
	version := c.Byte()
	h.log = string(c.Bytes())
	h.segment, h.time = c.Uint64(), int64(c.Uint64())
	h.beforeSegment, h.beforeBytes, h.shipped, h.shipping = c.Uint64(), c.Uint64(), c.Uint64(), c.Uint64()
	copy(h.salt[:], c.Take(len(h.salt)))
	copy(h.before[:], c.Take(linkBytes))
	h.key = ed25519.PublicKey(c.Take(ed25519.PublicKeySize))
	signature = c.Take(ed25519.SignatureSize)
	if version != 1 || c.Bad || len(c.Rest) > 0 {
		return segmentHeader{}, nil, nil, fmt.Errorf("%w: segment header", ErrCorrupt)
	}
	return h, body[:len(body)-len(signature)], signature, nil
}

// Domain separation prefixes, so that a signature is valid for only one purpose.
const (
	signsHead       = "vertebra audit head\n"
	signsCheckpoint = "vertebra audit checkpoint\n"
	signsExport     = "vertebra audit export\n"
)

func sign(key ed25519.PrivateKey, what string, parts ...[]byte) []byte {
	return ed25519.Sign(key, signedText(what, parts))
}

func isSigned(key ed25519.PublicKey, signature []byte, what string, parts ...[]byte) bool {
	return len(key) == ed25519.PublicKeySize && ed25519.Verify(key, signedText(what, parts), signature)
}

func signedText(what string, parts [][]byte) []byte {
	text := []byte(what)
	for _, p := range parts {
		text = append(binary.AppendUvarint(text, uint64(len(p))), p...)
	}
	return text
}

// appendCheckpoint appends the body of a checkpoint: the time, a flag for a clean close, and a signature. The signature
// also covers the log's name and the previous link, and therefore all earlier frames.
func appendCheckpoint(b []byte, key ed25519.PrivateKey, log string, before link, time int64, closing bool) []byte {
	at := len(b)
	b = binary.BigEndian.AppendUint64(b, uint64(time))
	if closing {
		b = append(b, 1)
	} else {
		b = append(b, 0)
	}
	return append(b, sign(key, signsCheckpoint, []byte(log), before[:], b[at:])...)
}

func isCheckpoint(body []byte, key ed25519.PublicKey, log string, before link) bool {
	if len(body) != 9+ed25519.SignatureSize {
		return false
	}
	return isSigned(key, body[9:], signsCheckpoint, []byte(log), before[:], body[:9])
}

// isClosing reports whether the frame is the checkpoint with which a log was closed.
func (f frame) isClosing() bool { return f.kind == kindCheckpoint && len(f.body) > 8 && f.body[8] == 1 }
