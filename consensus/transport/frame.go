package transport

import (
	"encoding/binary"
	"fmt"
	"io"
)

// A frame is: remaining length (4 bytes) | kind (1) | group (4) | request ID (8) | body. The header is little-endian,
// and numbers in bodies are varints.
const (
	lengthSize  = 4
	frameHeader = lengthSize + 1 + 4 + 8
)

// kind is a frame's type. The numbers are part of the protocol and must never change.
type kind byte

const (
	kindAppend kind = 1 + iota
	kindAppendResponse
	kindVote
	kindVoteResponse
	kindPreVote
	kindPreVoteResponse
	kindTimeoutNow
	kindTimeoutNowResponse
	kindSnapshot
	kindSnapshotResponse
	kindBeats         // heartbeats for many groups, each with its own ID
	kindBeatResponses // responses to some of those heartbeats
	kindTerms         // query for the current terms of several groups
	kindTermsResponse
	kindVisible // has no response
	kindCall
	kindCallResponse
	kindPing
	kindPong
	kindRejection  // rejects any request
	kindStream     // opens a stream
	kindGoAhead    // accepts it
	kindWait       // keep-alive while a stream's response is pending
	kindPiece      // fragment of a large frame; ID 1 marks the last
	kindTracedCall // kindCall prefixed with a trace span
	kindProbe      // padding; see Node.Probe
	kindProbeResponse
	kindCancel // the caller no longer waits for a call; has no response
)

// frame is a received frame. Its body is valid only until the next read, except for kindAppend, whose entries alias it.
type frame struct {
	kind  kind
	group uint32
	id    uint64
	body  []byte
}

// beginFrame appends a frame's header; the body is appended to the result, and
// endFrame then sets the length.
func beginFrame(buf []byte, k kind, group uint32, id uint64) []byte {
	buf = append(buf, 0, 0, 0, 0, byte(k))
	buf = binary.LittleEndian.AppendUint32(buf, group)
	return binary.LittleEndian.AppendUint64(buf, id)
}

// endFrame sets the length of the frame that begins at from.
func endFrame(buf []byte, from int) []byte {
	binary.LittleEndian.PutUint32(buf[from:], uint32(len(buf)-from-lengthSize))
	return buf
}

// frameReader reads frames of at most limit bytes from one connection.
type frameReader struct {
	r       io.Reader
	limit   int
	scratch []byte
	header  [frameHeader]byte
}

// maxScratch is the largest buffer that is kept for reuse.
const maxScratch = 64 << 10

func (r *frameReader) read() (frame, error) {
	if _, err := io.ReadFull(r.r, r.header[:]); err != nil {
		return frame{}, err
	}
	length := int64(binary.LittleEndian.Uint32(r.header[:])) - (frameHeader - lengthSize)
	if length < 0 || length > int64(r.limit) {
		return frame{}, fmt.Errorf("%w: body of %d bytes", ErrCorrupt, length)
	}
	f := frame{
		kind:  kind(r.header[4]),
		group: binary.LittleEndian.Uint32(r.header[5:]),
		id:    binary.LittleEndian.Uint64(r.header[9:]),
	}
	if f.kind == kindAppend || length > maxScratch {
		f.body = make([]byte, length)
	} else {
		if int64(cap(r.scratch)) < length {
			r.scratch = make([]byte, length)
		}
		f.body = r.scratch[:length]
	}
	_, err := io.ReadFull(r.r, f.body)
	return f, err
}

// body decodes a frame's body. The first error is stored in err, and later reads return zero values.
type body struct {
	rest []byte
	err  error
}

func (b *body) fail(what string) {
	if b.err == nil {
		b.err = fmt.Errorf("%w: %s", ErrCorrupt, what)
	}
	b.rest = nil
}

func (b *body) uint() uint64 {
	v, n := binary.Uvarint(b.rest)
	if n <= 0 {
		b.fail("number")
		return 0
	}
	b.rest = b.rest[n:]
	return v
}

func (b *body) int() int64 {
	v, n := binary.Varint(b.rest)
	if n <= 0 {
		b.fail("number")
		return 0
	}
	b.rest = b.rest[n:]
	return v
}

func (b *body) group() uint32 {
	v := b.uint()
	if v > 1<<32-1 {
		b.fail("group")
		return 0
	}
	return uint32(v)
}

func (b *body) byte() byte {
	if len(b.rest) == 0 {
		b.fail("byte")
		return 0
	}
	v := b.rest[0]
	b.rest = b.rest[1:]
	return v
}

func (b *body) bool() bool {
	v := b.byte()
	if v > 1 {
		b.fail("flag")
	}
	return v == 1
}

// bytes reads a length-prefixed byte string, which aliases the body.
func (b *body) bytes() []byte {
	n := b.uint()
	if n > uint64(len(b.rest)) {
		b.fail("length")
		return nil
	}
	v := b.rest[:n:n]
	b.rest = b.rest[n:]
	return v
}

// count reads an element count, and checks that the remaining input can hold that many elements of the given minimum
// size.
func (b *body) count(size int) int {
	n := b.uint()
	if n > uint64(len(b.rest)/size) {
		b.fail("count")
		return 0
	}
	return int(n)
}

// end returns the first decoding error. Trailing bytes count as an error.
func (b *body) end() error {
	if b.err == nil && len(b.rest) > 0 {
		b.fail("bytes left over")
	}
	return b.err
}

func appendBytes(buf, v []byte) []byte {
	return append(binary.AppendUvarint(buf, uint64(len(v))), v...)
}

func appendBool(buf []byte, v bool) []byte {
	if v {
		return append(buf, 1)
	}
	return append(buf, 0)
}

// reassembler reassembles a fragmented frame. Fragments of different frames are never interleaved.
type reassembler struct {
	limit int
	data  []byte
}

// add appends a fragment. After the last one it returns the frame and true.
func (p *reassembler) add(f frame) (large frame, whole bool, err error) {
	if p.data == nil && len(f.body) >= lengthSize {
		size := int64(binary.LittleEndian.Uint32(f.body)) + lengthSize
		if size > int64(p.limit)+frameHeader {
			return frame{}, false, fmt.Errorf("%w: frame of %d bytes", ErrCorrupt, size)
		}
		p.data = make([]byte, 0, size)
	}
	if len(p.data)+len(f.body) > cap(p.data) {
		return frame{}, false, fmt.Errorf("%w: pieces too many", ErrCorrupt)
	}
	p.data = append(p.data, f.body...)
	if f.id != 1 {
		return frame{}, false, nil
	}
	data := p.data
	p.data = nil
	if len(data) < frameHeader || len(data) != cap(data) || kind(data[4]) == kindPiece {
		return frame{}, false, fmt.Errorf("%w: pieces", ErrCorrupt)
	}
	return frame{
		kind:  kind(data[4]),
		group: binary.LittleEndian.Uint32(data[5:]),
		id:    binary.LittleEndian.Uint64(data[9:]),
		body:  data[frameHeader:],
	}, true, nil
}
