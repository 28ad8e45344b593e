package audit

import (
	"encoding/binary"
	"slices"

	"vertebra/storage/record"
)

// Line is an audit entry in encoded form. Every entry is copied from the log to a block, but few are ever viewed, so
// decoding is deferred.
type Line struct {
	Number uint64
	// Time is Entry.Time.
	Time  int64
	entry []byte // as appendEntry writes it
}

// Record decodes the entry. log is the name of the log that it came from.
func (l Line) Record(log string) (Record, error) {
	e, err := decodeEntry(l.entry)
	e.Time = l.Time
	return Record{Log: log, Number: l.Number, Entry: e}, err
}

// AppendSubjects appends the entry's patients to people.
func (l Line) AppendSubjects(people []record.Subject) []record.Subject {
	names := l.names()
	for name := names.person(); name != nil; name = names.person() {
		people = append(people, record.Subject(name))
	}
	return people
}

// WithSubjects returns a copy of l with its patients replaced.
func (l Line) WithSubjects(people []record.Subject) (Line, error) {
	e, err := decodeEntry(l.entry)
	l.entry = appendEntry(nil, &e, people)
	return l, err
}

// names holds the indexed fields of an entry. They alias the line.
type names struct {
	user    []byte // as UserName makes it
	patient []byte // the caller, in patient access
	people  record.Decoder
	count   uint64 // subjects remaining
}

// names extracts the indexed fields without decoding the whole entry.
func (l Line) names() names {
	c := record.Decoder{Rest: l.entry}
	c.Take(2) // version and flags
	var texts [entryTexts][]byte
	for i := range texts {
		texts[i] = c.Bytes()
	}
	c.Uvarint() // status
	count := c.Uvarint()
	return names{userName(texts[textUser], texts[textPatient], texts[textApplication]), texts[textPatient], c, count}
}

// person returns the next subject, or nil at the end.
func (n *names) person() []byte {
	if n.count == 0 || n.people.Bad {
		return nil
	}
	n.count--
	return n.people.Bytes()
}

// UserName returns the name under which the caller is indexed: the user ID, or else the calling patient's NHS number,
// or else the application.
func (e *Entry) UserName() string { return userName(e.User, e.Patient, e.Application) }

func userName[T ~string | ~[]byte](user, patient, application T) T {
	switch {
	case len(user) > 0:
		return user
	case len(patient) > 0:
		return patient
	}
	return application
}

// decodeLine decodes a line without prefix compression, whose number is relative to from. The result aliases the input.
func decodeLine(c *record.Decoder, from uint64) Line {
	return Line{Number: from + c.Uvarint(), Time: c.Varint(), entry: c.Bytes()}
}

// appendDelta appends l as a delta from the previous line. Callers and operations repeat, and removing the common
// prefix is cheaper than leaving it to the compressor.
func appendDelta(b []byte, l, before Line) []byte {
	same := 0
	for same < min(len(l.entry), len(before.entry)) && l.entry[same] == before.entry[same] {
		same++
	}
	b = binary.AppendUvarint(b, l.Number-before.Number)
	b = binary.AppendVarint(b, l.Time-before.Time)
	b = binary.AppendUvarint(b, uint64(same))
	b = binary.AppendUvarint(b, uint64(len(l.entry)-same))
	return append(b, l.entry[same:]...)
}

// decodeDelta decodes the output of appendDelta.
func decodeDelta(c *record.Decoder, before Line) Line {
	l := Line{Number: before.Number + c.Uvarint(), Time: before.Time + c.Varint()}
	same, rest := c.Uvarint(), c.Bytes()
	if same > uint64(len(before.entry)) {
		c.Fail()
		return Line{}
	}
	l.entry = slices.Concat(before.entry[:same], rest)
	return l
}
