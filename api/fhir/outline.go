package fhir

import (
	"bytes"
	"encoding/binary"
	"iter"
)

// Class is the category by which a filtered view shows or hides a part of a resource. Each service defines its own
// classes, from 0 to 31. They are stored, and must never be renumbered.
type Class uint8

// Classes is a set of classes.
type Classes uint32

// ClassesOf returns the set of the given classes.
func ClassesOf(classes ...Class) Classes {
	var s Classes
	for _, c := range classes {
		s |= 1 << c
	}
	return s
}

// Has reports whether c is in the set.
func (s Classes) Has(c Class) bool { return s&(1<<c) != 0 }

// Classify returns the class of a top-level field when it is called with a nil item. If it returns itemised, the field
// is an array, and Classify is called again for each element. It must not retain its arguments.
type Classify func(member, item []byte) (c Class, itemised bool)

// AppendOutline appends the outline of a resource: the position and class of each top-level field. [Splice] uses it to
// filter the resource without decoding JSON. The outline of a 6 KB Patient is about 60 bytes. body must be valid JSON.
// If it is not an object, the error is a *SyntaxError.
//
// Each field is encoded as its class, the gap since the previous field, and its length. An itemised field has the class
// itemisedClass, and is followed by the number of items and the same three values for each.
func AppendOutline(dst, body []byte, classify Classify) ([]byte, error) {
	last := 0
	err := eachMember(body, func(name []byte, start, value, end int) error {
		class, itemised := classify(name, nil)
		if !itemised || body[value] != '[' {
			dst = appendPart(dst, byte(class), start-last, end-start)
			last = end
			return nil
		}
		dst = appendPart(dst, itemisedClass, start-last, end-start)
		var err error
		dst, err = appendItems(dst, body[start:end], value-start, name, classify)
		last = end
		return err
	})
	return dst, err
}

// itemisedClass marks an array field whose items have their own classes.
const itemisedClass = 0xff

func appendPart(dst []byte, class byte, gap, length int) []byte {
	dst = append(dst, class)
	dst = binary.AppendUvarint(dst, uint64(gap))
	return binary.AppendUvarint(dst, uint64(length))
}

// appendItems appends the items of the array at raw[array:].
func appendItems(dst, raw []byte, array int, name []byte, classify Classify) ([]byte, error) {
	parts := make([]byte, 0, 64) // a dozen items
	count, last := 0, 0
	err := eachItem(raw[array:], func(start, end int) error {
		start, end = start+array, end+array
		class, _ := classify(name, raw[start:end])
		parts = appendPart(parts, byte(class), start-last, end-start)
		last = end
		count++
		return nil
	})
	dst = binary.AppendUvarint(dst, uint64(count))
	return append(dst, parts...), err
}

// Splice appends to dst the parts of body whose classes are in shown. It omits an array if all its items are hidden,
// because FHIR forbids empty arrays. If outline is malformed or points outside body, it returns dst unchanged and
// false.
//
// Splice only copies byte ranges, and allocates only to grow dst.
func Splice(dst, body, outline []byte, shown Classes) (spliced []byte, ok bool) {
	s := splicer{out: append(dst, '{'), first: len(dst) + 1, shown: shown}
	r := outlineReader{rest: outline}
	for len(r.rest) > 0 {
		class, start, end := r.part()
		if r.bad || end > len(body) {
			return dst, false
		}
		member := body[start:end]
		if class == itemisedClass {
			s.items(&r, member)
		} else if shown.Has(Class(class)) {
			s.member(member)
		}
		if r.bad {
			return dst, false
		}
	}
	return append(s.out, '}'), true
}

// RawField returns the raw value of a top-level field. It returns nil if the field is absent or outline does not fit
// body.
func RawField(body, outline []byte, name string) []byte {
	for r := (outlineReader{rest: outline}); len(r.rest) > 0; {
		if member := r.member(body); string(nameOf(member)) == name {
			return valueOf(member)
		}
	}
	return nil
}

// OutlinedFields is like [RawFields], but takes the positions of the fields from the resource's outline.
func OutlinedFields(body, outline []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for r := (outlineReader{rest: outline}); len(r.rest) > 0; {
			member := r.member(body)
			name := nameOf(member)
			if name == nil || !yield(name, valueOf(member)) {
				return
			}
		}
	}
}

// EqualFieldsFunc reports whether two versions of a resource have the same top-level fields in the same order, and alike
// returns true for each field whose bytes differ.
func EqualFieldsFunc(before, beforeOutline, after, afterOutline []byte, alike func(name, before, after []byte) bool) bool {
	b, a := outlineReader{rest: beforeOutline}, outlineReader{rest: afterOutline}
	for len(b.rest) > 0 && len(a.rest) > 0 {
		was, is := b.member(before), a.member(after)
		if len(is) > 0 && bytes.Equal(was, is) {
			continue
		}
		name := nameOf(is)
		if name == nil || !bytes.Equal(nameOf(was), name) || !alike(name, valueOf(was), valueOf(is)) {
			return false
		}
	}
	return len(b.rest) == 0 && len(a.rest) == 0
}

// nameOf returns the undecoded name of a field, or nil if the field is malformed.
func nameOf(member []byte) []byte {
	if end := skipString(member, 0); len(member) > 0 && member[0] == '"' && end < len(member) {
		return member[1 : end-1]
	}
	return nil
}

// valueOf returns the raw value of a well-formed field.
func valueOf(member []byte) []byte {
	colon := skipSpace(member, skipString(member, 0))
	return member[skipSpace(member, min(colon+1, len(member))):]
}

// splicer builds the output of [Splice]: a JSON object with only the parts whose classes are shown.
type splicer struct {
	out []byte
	// first is the offset of the first field, which needs no comma.
	first int
	shown Classes
}

func (s *splicer) member(part []byte) {
	if len(s.out) > s.first {
		s.out = append(s.out, ',')
	}
	s.out = append(s.out, part...)
}

// items appends an array field with its visible items, or nothing if they are all hidden.
func (s *splicer) items(r *outlineReader, member []byte) {
	before, kept, all := len(s.out), 0, true
	count := r.uvarint()
	items := outlineReader{rest: r.rest}
	for range count {
		class, start, end := items.part()
		if items.bad || end > len(member) {
			r.bad = true
			return
		}
		if !s.shown.Has(Class(class)) {
			all = false
			continue
		}
		if kept++; kept == 1 {
			s.member(arrayStart(member))
		} else {
			s.out = append(s.out, ',')
		}
		s.out = append(s.out, member[start:end]...)
	}
	r.rest = items.rest
	switch {
	case all:
		s.out = s.out[:before]
		s.member(member)
	case kept > 0:
		s.out = append(s.out, ']')
	}
}

// arrayStart returns an array field up to and including its opening bracket.
func arrayStart(member []byte) []byte {
	name := skipString(member, 0)
	for end := name; end < len(member); end++ {
		if member[end] == '[' {
			return member[:end+1]
		}
	}
	return member
}

type outlineReader struct {
	rest []byte
	last int
	bad  bool
}

func (r *outlineReader) uvarint() int {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || v > 1<<30 {
		r.rest, r.bad = nil, true
		return 0
	}
	r.rest = r.rest[n:]
	return int(v)
}

// member consumes one field and its items, and returns its bytes in body, or nil if the outline is invalid.
func (r *outlineReader) member(body []byte) []byte {
	class, start, end := r.part()
	if class == itemisedClass {
		items := outlineReader{rest: r.rest}
		for range items.uvarint() {
			items.part()
			if items.bad {
				break
			}
		}
		r.rest, r.bad = items.rest, items.bad
	}
	if r.bad || end > len(body) {
		r.rest = nil
		return nil
	}
	return body[start:end]
}

// part reads class, gap and length.
func (r *outlineReader) part() (class byte, start, end int) {
	if len(r.rest) == 0 {
		r.bad = true
		return 0, 0, 0
	}
	class, r.rest = r.rest[0], r.rest[1:]
	start = r.last + r.uvarint()
	r.last = start + r.uvarint()
	return class, start, r.last
}
