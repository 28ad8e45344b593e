package lz

import (
	"encoding/base64"
	"encoding/binary"
)

const (
	// minGain is the number of bytes that a copy must cover, beyond those of its address.
	minGain = 4
	// A match of goodMatch bytes is preferred to a UUID or base64 text, and one of longMatch to any further candidate.
	goodMatch, longMatch = 32, 48
	// minBase64 is the length of the shortest text that is worth decoding.
	minBase64 = 40
)

// Encode appends the block for a message to dst. base may be empty. Neither may be longer than [MaxSize].
func (d *Dictionary) Encode(dst, base, message []byte) []byte { return d.encode(dst, base, message, 0) }

// encoder writes one block. It is greedy: at each position it takes the best of a few candidate matches, unless a UUID or
// base64 text begins there. Where it finds nothing, the byte becomes a literal.
type encoder struct {
	*Dictionary
	base, message []byte
	// seen indexes the base and the positions of the message that have been tried.
	seen index
	// start is the address of the message.
	start int
	depth int

	out []byte
	// done is the length of the message that out covers.
	done int
	// resume and copied are where the previous copy ended, as an address and in the message.
	resume, copied int
	// following is the text at resume, to the end of its part.
	following []byte
}

// match is a possible copy. gain is its length, less the bytes that its address needs.
type match struct{ from, length, gain int }

func (d *Dictionary) encode(dst, base, message []byte, depth int) []byte {
	e := encoder{
		Dictionary: d, base: base, message: message, seen: newIndex(len(base)/2 + len(message)/8),
		start: len(d.text) + len(base), depth: depth, out: binary.AppendUvarint(dst, uint64(len(message))),
	}
	e.seen.addAll(base, len(d.text), 2)
	for i := 0; i+longKey <= len(message); i = max(i+1, e.done) {
		m := e.find(i)
		// Both kinds of text usually follow a separator, and testing that first saves the calls.
		packable := m.length < goodMatch && (i == e.done || i > 0 && isSeparator(message[i-1]))
		switch {
		case packable && (e.packUUID(i) || e.packBase64(i)):
		case m.gain >= minGain:
			e.copy(i, m)
		case depth == maxDepth:
			i += (i - e.done) / 8 // keys and signatures are random
		}
	}
	e.begin(opEnd, len(message), 0)
	return e.out
}

// locate returns the part that holds an address, and the offset in that part.
func (e *encoder) locate(address int) (part []byte, offset int) {
	switch {
	case address >= e.start:
		return e.message, address - e.start
	case address >= len(e.text):
		return e.base, address - len(e.text)
	}
	return e.text, address
}

// find returns the best match at position i, and adds the position to the index.
func (e *encoder) find(i int) (best match) {
	here := e.message[i:]
	if hasStart(e.following, 0, here) {
		e.try(&best, i, e.resume, 0)
	}
	if skipped := i - e.copied; hasStart(e.following, skipped, here) {
		e.try(&best, i, e.resume+skipped, 0)
	}
	hash := shortHash(here)
	entry := e.seen.shortEntry(hash)
	seen, known := *entry^tag(hash), *e.index.shortEntry(hash)^tag(hash)
	*entry = tag(hash) | uint32(e.start+i)
	if best.length >= longMatch {
		return best
	}
	hash = longHash(here)
	entry = e.seen.longEntry(hash)
	if min(seen, known) <= addressMask {
		for _, from := range [...]uint32{*entry ^ tag(hash), *e.index.longEntry(hash) ^ tag(hash), seen, known} {
			if from <= addressMask && best.length < longMatch {
				e.try(&best, i, int(from), 2)
			}
		}
	}
	*entry = tag(hash) | uint32(e.start+i)
	return best
}

// hasStart reports whether the first four bytes of here are at an offset in text.
func hasStart(text []byte, offset int, here []byte) bool {
	return offset+4 <= len(text) && [4]byte(text[offset:]) == [4]byte(here)
}

// try replaces best with the match at an address, if that gains more. cost is what the address takes.
func (e *encoder) try(best *match, i, from, cost int) {
	if from >= e.start+i || from == best.from {
		return
	}
	part, offset := e.locate(from)
	if n := commonPrefix(part[offset:], e.message[i:]); n-cost > best.gain {
		*best = match{from, n, n - cost}
	}
}

// begin writes the head and the literals of an operation that covers length bytes from position i.
func (e *encoder) begin(kind, i, length int) {
	e.out = binary.AppendUvarint(e.out, uint64((i-e.done)<<kindBits|kind))
	e.out = append(e.out, e.message[e.done:i]...)
	e.done = i + length
}

// copy writes a match at position i, extended backwards over the literals.
func (e *encoder) copy(i int, m match) {
	part, offset := e.locate(m.from)
	for m.from != e.resume && i > e.done && offset > 0 && part[offset-1] == e.message[i-1] {
		i, offset, m.from, m.length = i-1, offset-1, m.from-1, m.length+1
	}
	kind := opCopy
	switch m.from {
	case e.resume:
		kind = opResume
	case e.resume + i - e.copied:
		kind = opSkip
	}
	e.begin(kind, i, m.length)
	e.out = binary.AppendUvarint(e.out, uint64(m.length))
	if kind == opCopy {
		e.out = binary.LittleEndian.AppendUint16(e.out, uint16(m.from))
		if e.start+i > shortAddresses {
			e.out = append(e.out, byte(m.from>>16))
		}
	}
	e.resume, e.copied, e.following = m.from+m.length, e.done, part[offset+m.length:]
}

// packUUID writes the UUID at position i, and reports false if there is none or it mixes cases.
func (e *encoder) packUUID(i int) bool {
	text := e.message[i:]
	if len(text) < len(uuidLayout) || text[8] != '-' || text[13] != '-' || text[18] != '-' || text[23] != '-' {
		return false
	}
	var packed [uuidBytes]byte
	for k, at := range uuidPairs() {
		packed[k] = digitValue(text[at])<<4 | digitValue(text[at+1])
	}
	for _, kind := range [...]int{opLowerUUID, opUpperUUID} {
		var buffer [len(uuidLayout)]byte
		if string(appendUUID(buffer[:0], packed[:], kind)) == string(text[:len(uuidLayout)]) {
			e.begin(kind, i, len(uuidLayout))
			e.out = append(e.out, packed[:]...)
			return true
		}
	}
	return false
}

// digitValue returns the value of a hexadecimal digit in either case. The result for any other byte is arbitrary.
func digitValue(c byte) byte { return c&15 + c>>6*9 }

// packBase64 writes the base64 text that begins at position i, and reports false if there is too little. It leaves the
// last group if that is padded, so every text has exactly one decoding.
func (e *encoder) packBase64(i int) bool {
	text := e.message[i:]
	if e.depth == maxDepth || len(text) < minBase64 || !isBase64(text[minBase64/2]) {
		return false
	}
	n := 0
	for n < len(text) && isBase64(text[n]) {
		n++
	}
	if n < minBase64 {
		return false
	}
	text = text[:n/4*4]
	decoded, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return false
	}
	e.begin(opBase64, i, len(text))
	e.out = e.encode(e.out, nil, decoded, e.depth+1)
	return true
}

// isSeparator reports whether c can precede a UUID or base64 text in JSON or XML.
func isSeparator(c byte) bool { return uint64(1<<'"'|1<<':'|1<<'/'|1<<'>'|1<<'\n')>>c&1 != 0 }

// isBase64 reports whether c is in the standard alphabet. It tests a bit, because branches on random text are slow.
func isBase64(c byte) bool {
	const low, high = 1<<'+' | 1<<'/' | (1<<10-1)<<'0', (1<<26-1)<<('A'-64) | (1<<26-1)<<('a'-64)
	return (uint64(low)>>c|uint64(high)>>(c-64))&1 != 0
}
