package record

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// format is the first byte of every encoded command. A new format must be gated by a cluster version, so that releases
// can be mixed during a rolling upgrade.
const format = 1

// AppendBinary appends the command's encoding to b. If the command or one of its fields exceeds a size limit,
// AppendBinary returns b unchanged and [ErrTooLarge].
//
// The encoding is the format byte, the kind, and then the fields used by that kind. Integers are varints and byte
// strings are length-prefixed. Decoding it takes about a quarter of the allocations that protocol buffers would need.
func (c *Command) AppendBinary(b []byte) ([]byte, error) {
	start := len(b)
	out := append(slices.Grow(b, c.Mutation.size()), format, byte(c.Kind))
	switch c.Kind {
	case KindMarker, KindMigrateKeys:
	case KindPrepareSplit, KindSplit:
		out = binary.AppendUvarint(binary.AppendUvarint(out, uint64(c.Split.Generation)), uint64(c.Split.New))
		out = binary.AppendUvarint(AppendBytes(out, c.Split.Servers), c.Floor)
		fallthrough
	case KindMutation:
		if err := c.Mutation.check(); err != nil {
			return b, err
		}
		out = c.Mutation.append(out)
	case KindFreeze, KindAbsorb:
		if err := c.Mutation.check(); err != nil {
			return b, err
		}
		for _, v := range []uint64{uint64(c.Merge.Generation), uint64(c.Merge.With), c.Merge.Frozen, c.Floor} {
			out = binary.AppendUvarint(out, v)
		}
		out = c.Mutation.append(out)
	case KindCollect, KindTrim:
		out = binary.AppendUvarint(out, c.Floor)
	case KindWipe:
		out = binary.AppendUvarint(out, uint64(len(c.Keep)))
		for _, t := range c.Keep {
			out = append(out, byte(t))
		}
	default:
		return b, fmt.Errorf("%w: kind %d", ErrCorrupt, c.Kind)
	}
	if len(out)-start > MaxMutationBytes {
		return b, ErrTooLarge
	}
	return out, nil
}

func (m *Mutation) check() error {
	keys := func(yield func(Key) bool) {
		for i := range m.Reads {
			if !yield(m.Reads[i].Key) {
				return
			}
		}
		for i := range m.Writes {
			if !yield(m.Writes[i].Key) {
				return
			}
		}
		for i := range m.Appends {
			if !yield(m.Appends[i].Key) {
				return
			}
		}
	}
	if len(m.Subject) > MaxSubjectBytes {
		return ErrTooLarge
	}
	for _, p := range m.Purges {
		if !p.valid() {
			return fmt.Errorf("%w: purge of scope %d in table %d", ErrCorrupt, p.Scope, p.Table)
		}
		if len(p.Rest) > MaxRestBytes {
			return ErrTooLarge
		}
	}
	for k := range keys {
		if len(k.Subject) > MaxSubjectBytes || len(k.Rest) > MaxRestBytes {
			return ErrTooLarge
		}
	}
	for i := range m.Writes {
		for _, p := range m.Writes[i].Postings {
			if len(p.Value) > MaxPostingBytes {
				return ErrTooLarge
			}
		}
	}
	return nil
}

// size estimates the encoded size of m: its variable fields, plus an allowance for each item's subject and numbers.
func (m *Mutation) size() int {
	const allowance = 32
	size := allowance*(2+len(m.Reads)+len(m.Writes)+len(m.Appends)+len(m.Events)) + len(m.Outcome.Note) +
		len(m.Outcome.Receipt)
	for i := range m.Reads {
		size += len(m.Reads[i].Key.Rest)
	}
	for i := range m.Writes {
		w := &m.Writes[i]
		size += len(w.Key.Rest) + len(w.Attributes) + len(w.Body) + len(w.Document)
		for _, p := range w.Postings {
			size += len(p.Value) + 4 // its field and its length
		}
	}
	for i := range m.Appends {
		size += len(m.Appends[i].Key.Rest) + len(m.Appends[i].Body)
	}
	for i := range m.Events {
		size += len(m.Events[i].Type) + len(m.Events[i].Body)
	}
	return size
}

func (m *Mutation) append(b []byte) []byte {
	b = AppendBytes(b, m.Subject)
	b = binary.AppendVarint(b, m.Time)
	b = appendBool(b, !m.Request.IsZero())
	if !m.Request.IsZero() {
		b = append(b, m.Request[:]...)
		b = m.Outcome.AppendBinary(b)
	}
	b = binary.AppendUvarint(b, uint64(len(m.Reads)))
	for i := range m.Reads {
		b = appendKey(b, m.Reads[i].Key)
		b = binary.AppendUvarint(b, m.Reads[i].Version)
	}
	b = binary.AppendUvarint(b, uint64(len(m.Writes)))
	for i := range m.Writes {
		b = m.Writes[i].append(b)
	}
	b = binary.AppendUvarint(b, uint64(len(m.Appends)))
	for i := range m.Appends {
		b = appendKey(b, m.Appends[i].Key)
		b = AppendBytes(b, m.Appends[i].Body)
	}
	b = binary.AppendUvarint(b, uint64(len(m.Events)))
	for i := range m.Events {
		b = AppendBytes(b, m.Events[i].Type)
		b = AppendBytes(b, string(m.Events[i].Subject))
		b = AppendBytes(b, m.Events[i].Body)
	}
	if len(m.Purges) == 0 { // a mutation ends its command, so this list can be omitted for releases that lack it
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(m.Purges)))
	for _, p := range m.Purges {
		b = AppendBytes(append(b, byte(p.Scope), byte(p.Table)), p.Rest)
	}
	return b
}

func (w *Write) append(b []byte) []byte {
	b = appendKey(b, w.Key)
	b = binary.AppendUvarint(b, w.Version)
	var flags byte
	if w.KeepHistory {
		flags |= flagKeepHistory
	}
	if w.SameDocument != 0 {
		flags |= flagSameDocument
	}
	if w.Reindexes != 0 {
		flags |= flagReindexes
	}
	if w.Compressed {
		flags |= flagCompressed
	}
	if w.Inherited {
		flags |= flagInherited
	}
	b = append(b, flags)
	if w.SameDocument != 0 {
		b = binary.AppendUvarint(b, w.SameDocument)
	}
	if w.Reindexes != 0 {
		b = binary.AppendUvarint(b, w.Reindexes)
	}
	b = AppendBytes(b, w.Attributes)
	b = AppendBytes(b, w.Body)
	b = AppendBytes(b, w.Document)
	b = binary.AppendUvarint(b, uint64(len(w.Postings)))
	for _, p := range w.Postings {
		b = binary.AppendUvarint(b, p.Code())
		b = AppendBytes(b, p.Value)
	}
	return b
}

// Flags of a write.
const (
	flagKeepHistory = 1 << iota
	flagSameDocument
	flagReindexes
	flagCompressed
	flagInherited
	flagsKnown = 1<<iota - 1
)

// hasReceipt is the bit of an outcome's encoded status that says that a receipt follows its note.
const hasReceipt = 1 << 16

// AppendBinary appends the outcome's encoding to b. Outcomes are stored on disk in this form.
func (o *Outcome) AppendBinary(b []byte) []byte {
	status := uint64(o.Status)
	if len(o.Receipt) > 0 {
		status |= hasReceipt
	}
	b = binary.AppendUvarint(b, status)
	b = binary.AppendUvarint(b, o.Version)
	b = AppendBytes(b, string(o.Subject))
	b = AppendBytes(b, o.Note)
	if len(o.Receipt) > 0 {
		b = AppendBytes(b, o.Receipt)
	}
	return b
}

// DecodeOutcome is the inverse of [Outcome.AppendBinary]. The result's Note and Receipt alias b.
func DecodeOutcome(b []byte) (Outcome, error) {
	r := reader{Decoder{Rest: b}}
	o := r.outcome()
	return o, r.end()
}

// DecodeCommand is the inverse of [Command.AppendBinary]. Byte slices in the result alias b, which must not be modified
// while they are in use. Malformed input or trailing bytes result in [ErrCorrupt].
func DecodeCommand(b []byte) (Command, error) {
	r := reader{Decoder{Rest: b}}
	var c Command
	if r.Byte() != format {
		r.Fail()
	}
	c.Kind = Kind(r.Byte())
	switch c.Kind {
	case KindMarker, KindMigrateKeys:
	case KindPrepareSplit, KindSplit:
		c.Split = Split{Generation: uint32(r.uint16()), New: r.uint16(), Servers: r.bytes()}
		c.Floor = r.Uvarint()
		fallthrough
	case KindMutation:
		c.Mutation = r.mutation()
	case KindFreeze, KindAbsorb:
		c.Merge = Merge{Generation: uint32(r.uint16()), With: r.uint16(), Frozen: r.Uvarint()}
		c.Floor, c.Mutation = r.Uvarint(), r.mutation()
	case KindCollect, KindTrim:
		c.Floor = r.Uvarint()
	case KindWipe:
		c.Keep = list(&r, func() Table { return Table(r.Byte()) })
	default:
		r.Fail()
	}
	if err := r.end(); err != nil {
		return Command{}, err
	}
	return c, nil
}

// reader decodes the fields of a command.
type reader struct{ Decoder }

func (r *reader) end() error {
	if r.Bad || len(r.Rest) != 0 {
		return ErrCorrupt
	}
	return nil
}

// bool accepts only 0 and 1, so that each value has a single encoding.
func (r *reader) bool() bool {
	v := r.Byte()
	if v > 1 {
		r.Fail()
	}
	return v == 1
}

func (r *reader) uint16() uint16 {
	v := r.Uvarint()
	if v > math.MaxUint16 {
		r.Fail()
	}
	return uint16(v)
}

// bytes reads a length-prefixed byte string, returning nil if it is empty.
func (r *reader) bytes() []byte {
	if v := r.Bytes(); len(v) > 0 {
		return v
	}
	return nil
}

func (r *reader) subject() Subject { return Subject(r.Bytes()) }

func (r *reader) key() Key {
	return Key{Subject: r.subject(), Table: Table(r.Byte()), Rest: string(r.Bytes())}
}

// list reads a count followed by that many elements. Every element takes at least one byte, so a count larger than the
// remaining input is rejected before anything is allocated.
func list[T any](r *reader, one func() T) []T {
	n := r.Uvarint()
	if n > uint64(len(r.Rest)) {
		r.Fail()
		return nil
	}
	if n == 0 {
		return nil
	}
	// Grow the list incrementally, so that a short input with a large count cannot allocate more than a small multiple
	// of its own size.
	out := make([]T, 0, min(n, 64))
	for range n {
		out = append(out, one())
		if r.Bad {
			return nil
		}
	}
	return out
}

func (r *reader) outcome() Outcome {
	status := r.Uvarint()
	o := Outcome{Status: uint16(status), Version: r.Uvarint(), Subject: r.subject(), Note: r.bytes()}
	if status >= hasReceipt {
		o.Receipt = r.bytes()
		if len(o.Receipt) == 0 || status >= 2*hasReceipt {
			r.Fail()
		}
	}
	return o
}

func (r *reader) mutation() Mutation {
	var m Mutation
	m.Subject = r.subject()
	m.Time = r.Varint()
	if r.bool() {
		copy(m.Request[:], r.Take(len(m.Request)))
		m.Outcome = r.outcome()
	}
	m.Reads = list(r, func() Read { return Read{Key: r.key(), Version: r.Uvarint()} })
	m.Writes = list(r, r.write)
	m.Appends = list(r, func() Append { return Append{Key: r.key(), Body: r.bytes()} })
	m.Events = list(r, func() Event {
		return Event{Type: string(r.Bytes()), Subject: r.subject(), Body: r.bytes()}
	})
	if len(r.Rest) > 0 {
		m.Purges = list(r, r.purge)
		if len(m.Purges) == 0 {
			r.Fail()
		}
	}
	return m
}

func (r *reader) purge() Purge {
	p := Purge{Scope: PurgeScope(r.Byte()), Table: Table(r.Byte()), Rest: string(r.Bytes())}
	if !p.valid() {
		r.Fail()
	}
	return p
}

func (r *reader) write() Write {
	w := Write{Key: r.key(), Version: r.Uvarint()}
	flags := r.Byte()
	if flags > flagsKnown {
		r.Fail()
	}
	w.KeepHistory, w.Compressed = flags&flagKeepHistory != 0, flags&flagCompressed != 0
	w.Inherited = flags&flagInherited != 0
	if flags&flagSameDocument != 0 {
		if w.SameDocument = r.Uvarint(); w.SameDocument == 0 {
			r.Fail()
		}
	}
	if flags&flagReindexes != 0 {
		if w.Reindexes = r.Uvarint(); w.Reindexes == 0 {
			r.Fail()
		}
	}
	w.Attributes, w.Body, w.Document = r.bytes(), r.bytes(), r.bytes()
	w.Postings = list(r, func() Posting {
		p, ok := PostingOf(r.Uvarint(), r.bytes())
		if !ok {
			r.Fail()
		}
		return p
	})
	return w
}

func appendKey(b []byte, k Key) []byte {
	b = AppendBytes(b, k.Subject)
	b = append(b, byte(k.Table))
	return AppendBytes(b, k.Rest)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}
