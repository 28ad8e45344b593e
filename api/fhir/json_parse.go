package fhir

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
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
// Duplicate names are rejected because they let two parsers read different data from one document.
//
// The strings in the result share one copy of body. Clone a string before retaining it for long.
func ParseJSON(body []byte) (*Value, error) {
	v, _, err := ParseCompactJSON(body)
	return v, err
}

// ParseCompactJSON is like ParseJSON, but also reports whether body is free of white space and escapes. If so, body
// equals the output of AppendJSON.
func ParseCompactJSON(body []byte) (v *Value, compact bool, _ error) {
	// The decoder reads a bytes.Buffer in place. Its check of names would copy them, and the parser already has them.
	tokens := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true))
	var members [16]Property
	var items [8]*Value
	p := parser{tokens: tokens, text: string(body), members: members[:0], items: items[:0]}
	v, err := p.value()
	if err != nil {
		return nil, false, p.explain(err)
	}
	if rest := strings.TrimLeft(p.text[p.offset():], " \t\r\n"); rest != "" {
		return nil, false, &SyntaxError{Offset: len(body) - len(rest), Reason: "unexpected data behind the value"}
	}
	return v, !p.loose && p.offset() == len(body), nil
}

// parser builds a tree of Values from the tokens of a decoder, which checks the grammar.
type parser struct {
	tokens *jsontext.Decoder
	text   string // a copy of the input; strings without escapes are slices of it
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
func (p *parser) slabSize() int { return min(max((len(p.text)-p.offset())/valueBytes, 4), 64) }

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

// offset returns the end of the last token.
func (p *parser) offset() int { return int(p.tokens.InputOffset()) }

// quotingReason matches the decoder's reasons that quote the input, and captures the words around the quotation.
var quotingReason = regexp.MustCompile(`^(invalid (?:character|escape sequence|surrogate pair)) .* ((?:at|in|after) .*)$`)

// explain converts an error of the decoder to a *SyntaxError.
func (p *parser) explain(err error) error {
	if errors.Is(err, io.EOF) { // there is only white space
		return &SyntaxError{Offset: len(p.text), Reason: "unexpected end"}
	}
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok {
		return err
	}
	reason := quotingReason.ReplaceAllString(syntax.Err.Error(), "$1 $2")
	if errors.Is(err, io.ErrUnexpectedEOF) {
		reason = "unexpected end"
	}
	return &SyntaxError{Path: pathOf(syntax.JSONPointer), Offset: int(syntax.ByteOffset), Reason: reason}
}

// fail returns an error about the value at a pointer.
func (p *parser) fail(at jsontext.Pointer, reason string) error {
	return &SyntaxError{Path: pathOf(at), Offset: p.offset(), Reason: reason}
}

func pathOf(at jsontext.Pointer) string { return strings.Join(slices.Collect(at.Tokens()), "/") }

// next reads a token. Its text is a string's content, and otherwise the token as it is written.
func (p *parser) next() (kind jsontext.Kind, text string, err error) {
	start := p.offset()
	token, err := p.tokens.ReadToken()
	if err != nil {
		return 0, "", err
	}
	text = p.text[start:p.offset()]
	for text[0] == ',' || text[0] == ':' || text[0] <= ' ' {
		p.loose = p.loose || text[0] <= ' '
		text = text[1:]
	}
	if text[0] != '"' {
		return token.Kind(), text, nil
	}
	if strings.IndexByte(text, '\\') >= 0 {
		p.loose = true
		return '"', token.String(), nil
	}
	return '"', text[1 : len(text)-1], nil
}

// value reads the next value with all its children. It returns nil at the end of an array.
func (p *parser) value() (*Value, error) {
	kind, text, err := p.next()
	if err != nil {
		return nil, err
	}
	if kind == ']' {
		return nil, nil
	}
	p.values++
	if p.values > MaxValues {
		return nil, p.fail(p.tokens.StackPointer(), "too many values")
	}
	if p.tokens.StackDepth() > MaxDepth {
		return nil, p.fail(p.tokens.StackPointer(), "nested too deep")
	}
	v := p.newValue()
	switch kind {
	case '{':
		v.Kind = KindObject
		v.Properties, err = p.object()
	case '[':
		v.Kind = KindArray
		v.Items, err = p.array()
	case '"':
		v.Kind, v.Text = KindString, text
	case '0':
		v.Kind, v.Text = KindNumber, text
	case 't', 'f':
		v.Kind, v.Text = KindBool, text
	default:
		v.Kind = KindNull
	}
	return v, err
}

// object reads the fields of an object and its closing bracket.
func (p *parser) object() (properties []Property, err error) {
	from := len(p.members)
	for {
		kind, name, err := p.next()
		if err != nil {
			return nil, err
		}
		if kind == '}' {
			break
		}
		if slices.ContainsFunc(p.members[from:], func(m Property) bool { return m.Name == name }) {
			return nil, p.fail(p.tokens.StackPointer(), "duplicate member")
		}
		if len(p.members)-from == MaxMembers {
			return nil, p.fail(p.tokens.StackPointer().Parent(), "too many members")
		}
		child, err := p.value()
		if err != nil {
			return nil, err
		}
		p.members = append(p.members, Property{Name: name, Value: child})
	}
	if len(p.members) > from {
		properties, p.properties = copyToSlab(p.properties, p.members[from:], p.slabSize())
		p.members = p.members[:from]
	}
	return properties, nil
}

// array reads the items of an array and its closing bracket.
func (p *parser) array() (items []*Value, err error) {
	from := len(p.items)
	for {
		child, err := p.value()
		if err != nil {
			return nil, err
		}
		if child == nil {
			break
		}
		p.items = append(p.items, child)
	}
	if len(p.items) > from {
		items, p.elements = copyToSlab(p.elements, p.items[from:], p.slabSize()/4)
		p.items = p.items[:from]
	}
	return items, nil
}
