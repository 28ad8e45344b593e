package lz

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
)

// ErrCorrupt is returned for a malformed block.
var ErrCorrupt = errors.New("lz: corrupt block")

// Decode appends the message in a block to dst, whose capacity must not overlap base. base must be what Encode was given.
// The time and memory are linear in the sizes of the block and the message, which has at most [MaxSize] bytes.
func (d *Dictionary) Decode(dst, base, block []byte) ([]byte, error) {
	r := decoder{dictionary: d.text, rest: block}
	dst = r.block(dst, base, MaxSize, 0)
	if r.bad || len(r.rest) > 0 {
		return nil, ErrCorrupt
	}
	return dst, nil
}

// decoder reads a block. Once bad is set, its results are meaningless.
type decoder struct {
	dictionary []byte
	rest       []byte
	bad        bool
}

// number reads a varint, which must not exceed limit.
func (r *decoder) number(limit int) int {
	n, width := binary.Uvarint(r.rest)
	if width <= 0 || n > uint64(limit) {
		r.bad = true
		return 0
	}
	r.rest = r.rest[width:]
	return int(n)
}

// take reads n bytes, or none if there are fewer.
func (r *decoder) take(n int) []byte {
	if n > len(r.rest) {
		r.bad = true
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

// block appends a block's output, which may have at most limit bytes.
func (r *decoder) block(dst, base []byte, limit, depth int) []byte {
	start := len(dst)
	end := start + r.number(limit)
	dst = slices.Grow(dst, end-start)
	resume, copied := 0, start // where the previous copy ended, as an address and in dst
	for !r.bad {
		head := r.number((end-len(dst)+1)<<kindBits - 1)
		dst = append(dst, r.take(head>>kindBits)...)
		switch kind := head & (1<<kindBits - 1); {
		case kind == opEnd:
			r.bad = r.bad || len(dst) != end
			return dst
		case kind <= opSkip:
			length, from := r.number(end-len(dst)), resume
			if kind == opCopy {
				from = r.address(len(r.dictionary) + len(base) + len(dst) - start)
			} else if kind == opSkip {
				from += len(dst) - copied
			}
			dst = r.copy(dst, base, start, from, length)
			resume, copied = from+length, len(dst)
		case kind <= opUpperUUID && end-len(dst) >= len(uuidLayout):
			dst = appendUUID(dst, r.take(uuidBytes), kind)
		case kind == opBase64 && depth < maxDepth:
			dst = base64.StdEncoding.AppendEncode(dst, r.block(nil, nil, (end-len(dst))/4*3, depth+1))
		default:
			r.bad = true
		}
	}
	return dst
}

// address reads an address in a space of the given size.
func (r *decoder) address(space int) (address int) {
	width := 2
	if space > shortAddresses {
		width = 3
	}
	for i, b := range r.take(width) {
		address |= int(b) << (8 * i)
	}
	return address
}

// copy appends length bytes from an address. The block's output begins at dst[start].
func (r *decoder) copy(dst, base []byte, start, from, length int) []byte {
	for _, part := range [...][]byte{r.dictionary, base} {
		if from+length <= len(part) {
			return append(dst, part[from:from+length]...)
		}
		if from -= len(part); from < 0 {
			r.bad = true
			return dst
		}
	}
	if from += start; from >= len(dst) {
		r.bad = true
		return dst
	}
	for length > 0 { // an overlapping copy doubles in each round
		n := min(length, len(dst)-from)
		dst, length = append(dst, dst[from:from+n]...), length-n
	}
	return dst
}

func appendUUID(dst, packed []byte, kind int) []byte {
	digits := lowerDigits
	if kind == opUpperUUID {
		digits = upperDigits
	}
	dst = append(dst, uuidLayout...)
	text, pairs := dst[len(dst)-len(uuidLayout):], uuidPairs()
	for i, b := range packed {
		text[pairs[i]], text[pairs[i]+1] = digits[b>>4], digits[b&15]
	}
	return dst
}
