package fhir

import (
	"fmt"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxDepth limits the nesting of JSON input. The deepest resource that the services specify has 11 levels.
const MaxDepth = 32

// MaxMembers limits the number of fields in one object, and with it the quadratic check for duplicate names.
const MaxMembers = 256

// MaxValues limits the number of values in JSON input, because two bytes of text can take 80 bytes when parsed. It
// allows about 4 MiB of typical FHIR.
const MaxValues = 200_000

// SyntaxError describes a JSON error and its location.
type SyntaxError struct {
	// Path locates the field, for example name/0/given. It is empty at the top level.
	Path string
	// Offset is the byte at which reading stopped.
	Offset int
	// Reason is the message for the client. It never quotes the input.
	Reason string
}

// Error implements error.
func (e *SyntaxError) Error() string {
	if e.Path == "" {
		return fmt.Sprintf("%s at byte %d", e.Reason, e.Offset)
	}
	return fmt.Sprintf("%s at byte %d in '%s'", e.Reason, e.Offset, e.Path)
}

// ParseJSON parses exactly one JSON value. It returns a *SyntaxError for malformed input, duplicate field names,
// invalid UTF-8 or surrogate pairs, trailing data, and input beyond MaxDepth, MaxMembers or MaxValues. The caller must
// limit the size of body.
//
// encoding/json is unsuitable because it silently keeps the last of two duplicate fields, which lets two parsers read
// different data from one document.
//
// The strings in the result share one copy of body. Clone a string before retaining it for long.
func ParseJSON(body []byte) (*Value, error) {
	v, _, err := ParseCompactJSON(body)
	return v, err
}

// ParseCompactJSON is like ParseJSON, but also reports whether body is free of white space and escapes. If so, body
// equals the output of AppendJSON.
func ParseCompactJSON(body []byte) (v *Value, compact bool, _ error) {
	var members [16]Property
	var items [8]*Value
	p := parser{body: body, text: string(body), members: members[:0], items: items[:0]}
	v = p.newValue()
	err := p.parseValue(v, 0)
	if err == nil {
		p.space()
		if p.at < len(body) {
			err = p.fail("unexpected data behind the value")
		}
	}
	if err != nil {
		return nil, false, err
	}
	return v, !p.loose, nil
}

type parser struct {
	body []byte
	text string // a copy of body; strings without escapes are slices of it
	at   int
	// loose is set once white space or an escape has been seen.
	loose bool
	// values counts the values started so far.
	values int
	// spare is a slab of unused Values, which saves hundreds of allocations for a large Patient.
	spare []Value
	// members and items are stacks that hold the children of the open objects and arrays.
	members []Property
	items   []*Value
	// properties and elements are slabs for the children of completed objects and arrays.
	properties []Property
	elements   []*Value
}

// valueBytes is the typical number of JSON bytes per value.
const valueBytes = 20

func (p *parser) newValue() *Value {
	if len(p.spare) == 0 {
		p.spare = make([]Value, p.slabSize())
	}
	v := &p.spare[0]
	p.spare = p.spare[1:]
	return v
}

// slabSize returns the size of the next slab, estimated from the remaining input.
func (p *parser) slabSize() int { return min(max((len(p.body)-p.at)/valueBytes, 4), 64) }

// copyToSlab copies parts into the slab room, or into a new slab if they do not fit. It returns the copy and the rest of the
// slab.
func copyToSlab[T any](room, parts []T, expected int) (copied, rest []T) {
	n := len(parts)
	if len(room) < n {
		room = make([]T, max(n, expected))
	}
	copy(room, parts)
	return room[:n:n], room[n:]
}

// fail returns an error at the current offset. Callers add to its path as they return, so valid input pays nothing for
// paths.
func (p *parser) fail(reason string) *SyntaxError {
	return &SyntaxError{Offset: p.at, Reason: reason}
}

func prependPath(step string, e *SyntaxError) *SyntaxError {
	if e.Path != "" {
		step += "/" + e.Path
	}
	e.Path = step
	return e
}

func (p *parser) space() {
	for p.at < len(p.body) {
		switch p.body[p.at] {
		case ' ', '\t', '\n', '\r':
			p.at, p.loose = p.at+1, true
		default:
			return
		}
	}
}

// next skips space and returns the byte there, 0 at the end.
func (p *parser) next() byte {
	p.space()
	if p.at == len(p.body) {
		return 0
	}
	return p.body[p.at]
}

func (p *parser) parseValue(v *Value, depth int) *SyntaxError {
	c := p.next()
	p.values++
	switch {
	case p.values > MaxValues:
		return p.fail("too many values")
	case depth >= MaxDepth && (c == '{' || c == '['):
		return p.fail("nested too deep")
	case c == '{':
		return p.object(v, depth)
	case c == '[':
		return p.array(v, depth)
	case c == '"':
		v.Kind = KindString
		var e *SyntaxError
		v.Text, e = p.string()
		return e
	case c == '-' || c >= '0' && c <= '9':
		return p.number(v)
	}
	for _, known := range [...]struct {
		text string
		kind Kind
	}{{"true", KindBool}, {"false", KindBool}, {"null", KindNull}} {
		end := p.at + len(known.text)
		if end <= len(p.body) && string(p.body[p.at:end]) == known.text {
			p.at = end
			v.Kind = known.kind
			if known.kind == KindBool {
				v.Text = known.text
			}
			return nil
		}
	}
	if p.at == len(p.body) {
		return p.fail("unexpected end")
	}
	return p.fail("not a JSON value")
}

func (p *parser) object(v *Value, depth int) *SyntaxError {
	v.Kind = KindObject
	p.at++
	if p.next() == '}' {
		p.at++
		return nil
	}
	from := len(p.members)
	for {
		if p.next() != '"' {
			return p.fail("expected a member name")
		}
		name, e := p.string()
		if e != nil {
			return e
		}
		if slices.ContainsFunc(p.members[from:], func(m Property) bool { return m.Name == name }) {
			return prependPath(name, p.fail("duplicate member"))
		}
		if len(p.members)-from == MaxMembers {
			return p.fail("too many members")
		}
		if p.next() != ':' {
			return prependPath(name, p.fail("expected ':'"))
		}
		p.at++
		child := p.newValue()
		if e := p.parseValue(child, depth+1); e != nil {
			return prependPath(name, e)
		}
		p.members = append(p.members, Property{Name: name, Value: child})
		if done, e := p.more('}'); done || e != nil {
			v.Properties, p.properties = copyToSlab(p.properties, p.members[from:], p.slabSize())
			p.members = p.members[:from]
			return e
		}
	}
}

func (p *parser) array(v *Value, depth int) *SyntaxError {
	v.Kind = KindArray
	p.at++
	if p.next() == ']' {
		p.at++
		return nil
	}
	from := len(p.items)
	for {
		child := p.newValue()
		if e := p.parseValue(child, depth+1); e != nil {
			return prependPath(strconv.Itoa(len(p.items)-from), e)
		}
		p.items = append(p.items, child)
		if done, e := p.more(']'); done || e != nil {
			v.Items, p.elements = copyToSlab(p.elements, p.items[from:], p.slabSize()/4)
			p.items = p.items[:from]
			return e
		}
	}
}

// more consumes a comma or the closing bracket, and reports whether it was the bracket.
func (p *parser) more(closer byte) (done bool, e *SyntaxError) {
	switch p.next() {
	case closer:
		p.at++
		return true, nil
	case ',':
		p.at++
		return false, nil
	}
	return false, p.fail("expected ',' or '" + string(closer) + "'")
}

func (p *parser) number(v *Value) *SyntaxError {
	start := p.at
	if p.peek() == '-' {
		p.at++
	}
	if p.peek() == '0' {
		p.at++
	} else if !p.digits() {
		return p.fail("bad number")
	}
	if p.peek() == '.' {
		p.at++
		if !p.digits() {
			return p.fail("bad number")
		}
	}
	if c := p.peek(); c == 'e' || c == 'E' {
		p.at++
		if c := p.peek(); c == '+' || c == '-' {
			p.at++
		}
		if !p.digits() {
			return p.fail("bad number")
		}
	}
	v.Kind, v.Text = KindNumber, p.text[start:p.at]
	return nil
}

func (p *parser) peek() byte {
	if p.at == len(p.body) {
		return 0
	}
	return p.body[p.at]
}

func (p *parser) digits() bool {
	start := p.at
	for c := p.peek(); c >= '0' && c <= '9'; c = p.peek() {
		p.at++
	}
	return p.at > start
}

// string reads a string; p.at is at its opening quote.
func (p *parser) string() (string, *SyntaxError) {
	p.at++
	start := p.at
	for p.at += plainPrefix(p.text[start:]); p.at < len(p.body); p.at += plainPrefix(p.text[p.at:]) {
		switch c := p.body[p.at]; {
		case c == '"':
			text := p.text[start:p.at]
			p.at++
			return text, nil
		case c == '\\':
			return p.escaped(start)
		case c < ' ':
			return "", p.fail("control character in a string")
		}
		if e := p.rune(); e != nil {
			return "", e
		}
	}
	return "", p.fail("unexpected end")
}

func (p *parser) rune() *SyntaxError {
	r, size := utf8.DecodeRune(p.body[p.at:])
	if r == utf8.RuneError && size == 1 {
		return p.fail("invalid UTF-8")
	}
	p.at += size
	return nil
}

// escaped reads the rest of a string from its first backslash on.
func (p *parser) escaped(start int) (string, *SyntaxError) {
	p.loose = true
	text := append([]byte(nil), p.body[start:p.at]...)
	for p.at < len(p.body) {
		switch c := p.body[p.at]; {
		case c == '"':
			p.at++
			return string(text), nil
		case c == '\\':
			r, e := p.escape()
			if e != nil {
				return "", e
			}
			text = utf8.AppendRune(text, r)
		case c < ' ':
			return "", p.fail("control character in a string")
		default:
			from := p.at
			if e := p.rune(); e != nil {
				return "", e
			}
			text = append(text, p.body[from:p.at]...)
		}
	}
	return "", p.fail("unexpected end")
}

func (p *parser) escape() (rune, *SyntaxError) {
	p.at++
	c := p.peek()
	p.at = min(p.at+1, len(p.body))
	switch c {
	case '"', '\\', '/':
		return rune(c), nil
	case 'b':
		return '\b', nil
	case 'f':
		return '\f', nil
	case 'n':
		return '\n', nil
	case 'r':
		return '\r', nil
	case 't':
		return '\t', nil
	case 'u':
		// Read four digits, and then the low surrogate if needed. Reject an unpaired surrogate, which UTF-8 cannot
		// encode.
		r, ok := p.hex4()
		if ok && utf16.IsSurrogate(r) {
			var low rune
			if ok = p.at+2 <= len(p.body) && p.body[p.at] == '\\' && p.body[p.at+1] == 'u'; ok {
				p.at += 2
				low, ok = p.hex4()
			}
			r = utf16.DecodeRune(r, low)
			ok = ok && r != utf8.RuneError
		}
		if !ok {
			return 0, p.fail("bad \\u escape")
		}
		return r, nil
	}
	return 0, p.fail("bad escape")
}

func (p *parser) hex4() (rune, bool) {
	if p.at+4 > len(p.body) {
		return 0, false
	}
	n, err := strconv.ParseUint(string(p.body[p.at:p.at+4]), 16, 16)
	p.at += 4
	return rune(n), err == nil
}
