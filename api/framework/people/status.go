package people

import (
	"errors"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// ErrCorrupt is returned for a stored patient whose attributes or links cannot be decoded.
var ErrCorrupt = errors.New("people: corrupt record")

// State is the lifecycle state of a Patient record.
type State uint8

// The states of a record. The numbers are persisted and must not change.
const (
	// Live is the state of a number in use.
	Live State = 0
	// Invalidated means that the number was withdrawn. Its record is never returned.
	Invalidated State = 1
	// Superseded means that the record was merged into another.
	Superseded State = 2
)

// Status is a record's state, with the number that a superseded one was merged into.
type Status struct {
	State      State
	MergedInto fhir.Number
}

// Moved returns a *SupersededError if the record was merged into another.
func (s Status) Moved() error {
	if s.State == Superseded {
		return &SupersededError{By: s.MergedInto}
	}
	return nil
}

// SupersededError is returned for a merged number. The server repeats the operation for By, transparently to the
// client.
type SupersededError struct{ By fhir.Number }

// Error implements error without identifying the patient.
func (*SupersededError) Error() string { return "people: superseded number" }

// Security is a patient's confidentiality code. It comes from the Patient record and governs every read, search and
// notification.
type Security byte

// The levels of confidentiality.
const (
	Unrestricted   Security = 'U'
	Restricted     Security = 'R'
	VeryRestricted Security = 'V'
)

// Stricter returns the stricter of the two levels. Zero is the least strict.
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

// AccessStatus holds the attributes that determine which callers may see a patient.
type AccessStatus struct {
	Status   Status
	Security Security
}

// Attributes is stored with a Patient, and can be read without decoding it. The encoding is one byte each for format,
// state, security and flags, then the surviving number of a merged record, then the outline.
type Attributes struct {
	AccessStatus
	// Flags and Outline are defined by package demographics, which uses them to filter the Patient.
	Flags   byte
	Outline []byte
}

const (
	// attributesFormat is the first byte of the encoding.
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
	a := Attributes{AccessStatus{Status{State: State(b[1])}, Security(b[2])}, b[3], b[headBytes:]}
	if a.Status.State == Superseded {
		if len(a.Outline) < numberBytes {
			return Attributes{}, ErrCorrupt
		}
		a.Status.MergedInto, a.Outline = fhir.Number(a.Outline[:numberBytes]), a.Outline[numberBytes:]
	}
	return a, nil
}

// Bytes encodes the attributes.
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

// AccessStatusOf reads the status and confidentiality of a stored Patient.
func AccessStatusOf(rec record.Record) (AccessStatus, error) {
	a, err := ReadAttributes(rec)
	return a.AccessStatus, err
}

// Merge returns the number that a status leads to, and reports whether it is that of a merged number.
func (s Status) Merge() (into fhir.Number, merged bool) { return s.MergedInto, s.State == Superseded }
