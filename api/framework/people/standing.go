package people

import (
	"errors"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// ErrCorrupt is returned for a stored person whose attributes or links cannot be read.
var ErrCorrupt = errors.New("people: corrupt record")

// State says whether a person's record may be answered with.
type State uint8

// The states of a record. The numbers are on disk.
const (
	// Live: the record is the person's own.
	Live State = 0
	// Invalidated: the number was withdrawn; nothing is answered for it.
	Invalidated State = 1
	// Superseded: the record was merged into another.
	Superseded State = 2
)

// Status is a record's state, with the number that a superseded one was merged into.
type Status struct {
	State      State
	MergedInto fhir.Number
}

// Moved returns a *SupersededError where the record was merged into another.
func (s Status) Moved() error {
	if s.State == Superseded {
		return &SupersededError{By: s.MergedInto}
	}
	return nil
}

// SupersededError is returned for a number that was merged into another. The
// caller reads By, which may be in another shard, and asks for that one; the
// client is answered about it without being told (contract 1.5).
type SupersededError struct{ By fhir.Number }

// Error implements error. It names nobody.
func (*SupersededError) Error() string { return "people: superseded number" }

// Security is a person's confidentiality (contract 1.5), as the letter of the code system. The stored Patient says it, and
// everything that shows, finds or tells of a person goes by that.
type Security byte

// The levels of confidentiality.
const (
	Unrestricted   Security = 'U'
	Restricted     Security = 'R'
	VeryRestricted Security = 'V'
)

// Stricter returns the stricter of the two. Zero, which says nothing, is the least strict.
func (s Security) Stricter(other Security) Security {
	if other.rank() > s.rank() {
		return other
	}
	return s
}

func (s Security) rank() int {
	switch s {
	case 0:
		return 0
	case Unrestricted:
		return 1
	case Restricted:
		return 2
	}
	return 3
}

// Standing is what of a stored person decides which callers may be told of it.
type Standing struct {
	Status   Status
	Security Security
}

// Attributes is what is stored beside a Patient, to be read without decoding it. As record.Attributes: format, state,
// security, flags, the number that it was merged into if there is one, then the outline.
type Attributes struct {
	Standing
	// Flags and Outline belong to package demographics, which cuts the Patient into views.
	Flags   byte
	Outline []byte
}

const (
	// attributesFormat is the first byte of a person's attributes; on disk.
	attributesFormat = 1
	headBytes        = 4
	numberBytes      = 10
)

// ReadAttributes reads the attributes of a stored Patient, without allocating for a person who was not merged.
func ReadAttributes(rec record.Record) (Attributes, error) {
	b := rec.Attributes
	if len(b) < headBytes || b[0] != attributesFormat {
		return Attributes{}, ErrCorrupt
	}
	a := Attributes{Standing{Status{State: State(b[1])}, Security(b[2])}, b[3], b[headBytes:]}
	if a.Status.State == Superseded {
		if len(a.Outline) < numberBytes {
			return Attributes{}, ErrCorrupt
		}
		a.Status.MergedInto, a.Outline = fhir.Number(a.Outline[:numberBytes]), a.Outline[numberBytes:]
	}
	return a, nil
}

// Bytes is what ReadAttributes reads.
func (a Attributes) Bytes() ([]byte, error) {
	b := make([]byte, 0, headBytes+numberBytes+len(a.Outline))
	b = append(b, attributesFormat, byte(a.Status.State), byte(a.Security), a.Flags)
	if a.Status.State == Superseded {
		if len(a.Status.MergedInto) != numberBytes {
			return nil, ErrCorrupt
		}
		b = append(b, a.Status.MergedInto...)
	}
	return append(b, a.Outline...), nil
}

// StandingOf reads the standing of a stored Patient.
func StandingOf(rec record.Record) (Standing, error) {
	a, err := ReadAttributes(rec)
	return a.Standing, err
}
