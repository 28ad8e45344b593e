package prescriptions

import (
	"encoding/binary"
	"encoding/hex"
	"math"
	"strings"
	"time"

	"github.com/google/uuid"

	"vertebra/api/framework/txn"
)

// codecFormat is the first byte of a stored record.
const codecFormat = 1

// MaxText is the maximum length in bytes of a stored string. The message parsers reject longer ones.
const MaxText = 4096

// coder encodes or decodes a record. One description of the fields serves both directions, so they cannot diverge.
// Errors are sticky.
//
// Strings are stored once, in a table at the start of the record, because the log repeats the same few users and
// organisations. A UUID is packed into 16 bytes.
type coder struct {
	writing bool
	data    []byte
	texts   []string
	places  map[string]int
	err     error
}

// encode encodes the fields that describe visits.
func encode(describe func(*coder)) ([]byte, error) {
	c := &coder{writing: true, data: make([]byte, 0, 256), texts: make([]string, 0, 32), places: make(map[string]int, 32)}
	describe(c)
	if c.err != nil {
		return nil, c.err
	}
	size := 4 + len(c.data)
	for _, text := range c.texts {
		size += 2 + len(text)
	}
	head := binary.AppendUvarint(append(make([]byte, 0, size), codecFormat), uint64(len(c.texts)))
	for _, text := range c.texts {
		if raw, form := packUUID(text); form != formPlain {
			head = append(binary.AppendUvarint(head, uint64(len(raw)*forms+form)), raw...)
		} else {
			head = append(binary.AppendUvarint(head, uint64(len(text)*forms+formPlain)), text...)
		}
	}
	return append(head, c.data...), nil
}

// decode reverses encode.
func decode(data []byte, describe func(*coder)) error {
	if len(data) == 0 || data[0] != codecFormat {
		return txn.ErrCorrupt
	}
	c := &coder{data: data[1:]}
	c.texts = make([]string, c.uvarint(uint64(len(data))))
	// The strings share one allocation. The record's other fields leave about enough room to unpack the UUIDs.
	var all strings.Builder
	all.Grow(len(data) + len(data)/2)
	for i := range c.texts {
		start := all.Len()
		c.cutText(&all)
		c.texts[i] = all.String()[start:]
	}
	describe(c)
	if len(c.data) > 0 {
		c.fail()
	}
	return c.err
}

func (c *coder) fail() {
	if c.err == nil {
		c.err = txn.ErrCorrupt
	}
	c.data = nil
}

// uvarint decodes a number, and fails if it exceeds most.
func (c *coder) uvarint(most uint64) uint64 {
	n, size := binary.Uvarint(c.data)
	if size <= 0 || n > most {
		c.fail()
		return 0
	}
	c.data = c.data[size:]
	return n
}

// The encodings of a string: plain, a lower-case UUID and an upper-case UUID.
const (
	formPlain = iota
	formLower
	formUpper
	forms
)

// cutText decodes the next string of the table, and appends it to out.
func (c *coder) cutText(out *strings.Builder) {
	head := c.uvarint(MaxText * forms)
	n, form := int(head/forms), head%forms
	if n > len(c.data) || form != formPlain && n != 16 {
		c.fail()
		return
	}
	raw := c.data[:n]
	c.data = c.data[n:]
	switch form {
	case formLower:
		unpackUUID(out, raw, "0123456789abcdef")
	case formUpper:
		unpackUUID(out, raw, "0123456789ABCDEF")
	default:
		out.Write(raw)
	}
}

// unpackUUID appends the text of a UUID to out, with the given hexadecimal digits.
func unpackUUID(out *strings.Builder, raw []byte, digits string) {
	text := make([]byte, 0, 36)
	for i, b := range raw {
		if i == 4 || i == 6 || i == 8 || i == 10 {
			text = append(text, '-')
		}
		text = append(text, digits[b>>4], digits[b&0xf])
	}
	out.Write(text)
}

func packUUID(text string) ([]byte, int) {
	if len(text) != len("00000000-0000-0000-0000-000000000000") {
		return nil, formPlain
	}
	raw, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(raw) != 16 {
		return nil, formPlain
	}
	switch lower := uuid.UUID(raw).String(); text {
	case lower:
		return raw, formLower
	case strings.ToUpper(lower):
		return raw, formUpper
	}
	return nil, formPlain
}

// count encodes or decodes a number from 0 to most.
func (c *coder) count(n *int, most int) {
	if !c.writing {
		*n = int(c.uvarint(uint64(most)))
		return
	}
	if *n < 0 || *n > most {
		c.fail()
		return
	}
	c.data = binary.AppendUvarint(c.data, uint64(*n))
}

// small encodes or decodes a one-byte number.
func small[T ~uint8](c *coder, n *T) {
	wide := int(*n)
	c.count(&wide, math.MaxUint8)
	*n = T(wide)
}

func (c *coder) flag(b *bool) {
	n := 0
	if *b {
		n = 1
	}
	c.count(&n, 1)
	*b = n == 1
}

// timestamp encodes or decodes a time in microseconds. It preserves the zero time.
func (c *coder) timestamp(t *time.Time) {
	if c.writing {
		micros := int64(0)
		if !t.IsZero() {
			micros = t.UnixMicro()
		}
		c.data = binary.AppendVarint(c.data, micros)
		return
	}
	micros, size := binary.Varint(c.data)
	if size <= 0 {
		c.fail()
		return
	}
	c.data = c.data[size:]
	*t = (time.Time{})
	if micros != 0 {
		*t = time.UnixMicro(micros).UTC()
	}
}

// text encodes or decodes a string as a reference to the string table.
func text[T ~string](c *coder, s *T) {
	if !c.writing {
		if place := c.uvarint(uint64(len(c.texts))); place > 0 {
			*s = T(c.texts[place-1])
		}
		return
	}
	place := 0
	if *s != "" {
		place = c.intern(string(*s))
	}
	c.data = binary.AppendUvarint(c.data, uint64(place))
}

// intern returns the 1-based index of s in the string table, and adds it if necessary.
func (c *coder) intern(s string) int {
	if len(s) > MaxText {
		c.fail()
	}
	place, known := c.places[s]
	if !known {
		c.texts = append(c.texts, s)
		place = len(c.texts)
		c.places[s] = place
	}
	return place
}

// list encodes or decodes a slice, and fails if its length exceeds most.
func list[T any](c *coder, l *[]T, most int, each func(*T)) {
	n := len(*l)
	c.count(&n, most)
	if !c.writing && n > 0 {
		if n > len(c.data) { // each element takes at least one byte
			c.fail()
			return
		}
		*l = make([]T, n)
	}
	for i := range *l {
		each(&(*l)[i])
	}
}
