package audit

import (
	"encoding/binary"
	"slices"

	"vertebra/storage/record"
)

// Line is an access as a log has it: its entry stays encoded until somebody is to see it.
// Hardly any is ever seen; all are moved from the log into blocks.
type Line struct {
	Number uint64
	// Time is Entry.Time.
	Time  int64
	entry []byte // as appendEntry writes it
}

// Record decodes the access. log is whose it is.
func (l Line) Record(log string) (Record, error) {
	e, err := cutEntry(l.entry)
	e.Time = l.Time
	return Record{Log: log, Number: l.Number, Entry: e}, err
}

// AppendSubjects appends the people whom the access is about.
func (l Line) AppendSubjects(people []record.Subject) []record.Subject {
	names := l.names()
	for name := names.person(); name != nil; name = names.person() {
		people = append(people, record.Subject(name))
	}
	return people
}

// About returns the access with these people alone.
func (l Line) About(people []record.Subject) (Line, error) {
	e, err := cutEntry(l.entry)
	l.entry = appendEntry(nil, &e, people)
	return l, err
}

// names are what an access is found by. They alias the line.
type names struct {
	user    []byte // as UserName makes it
	patient []byte // who asked, in patient access
	people  record.Cutter
	count   uint64 // of people that are left
}

// names reads them without making the texts of a whole entry.
func (l Line) names() names {
	c := record.Cutter{Rest: l.entry}
	c.Take(2) // version and flags
	var texts [entryTexts][]byte
	for i := range texts {
		texts[i] = c.Bytes()
	}
	c.Uvarint() // status
	count := c.Uvarint()
	return names{userName(texts[textUser], texts[textPatient], texts[textApplication]), texts[textPatient], c, count}
}

// person returns the next of the people, nil behind the last.
func (n *names) person() []byte {
	if n.count == 0 || n.people.Bad {
		return nil
	}
	n.count--
	return n.people.Bytes()
}

// UserName is what a user is looked for by: the user's id, or the application's where no
// user was named, or the patient's own number.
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

// cutLine reads what appendLine wrote. The line aliases it.
func cutLine(c *record.Cutter, from uint64) Line {
	return Line{Number: from + c.Uvarint(), Time: c.Varint(), entry: c.Bytes()}
}

// appendAfter appends a line as it is kept in blocks: as what it has beyond the line before.
// Callers and operations repeat, and a compressor takes longer to find that out.
func appendAfter(b []byte, l, before Line) []byte {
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

// cutAfter reads what appendAfter wrote.
func cutAfter(c *record.Cutter, before Line) Line {
	l := Line{Number: before.Number + c.Uvarint(), Time: before.Time + c.Varint()}
	same, rest := c.Uvarint(), c.Bytes()
	if same > uint64(len(before.entry)) {
		c.Fail()
		return Line{}
	}
	l.entry = slices.Concat(before.entry[:same], rest)
	return l
}
