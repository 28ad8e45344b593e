package fact

import (
	"encoding/binary"
	"errors"

	"vertebra/storage/record"
)

// The kinds of fact about a person's demographics: the names of the public catalogue
// without their version, since each is told in several forms (contract services.md, 3).
const (
	Birth         = "pds-birth-notification"
	AddressChange = "pds-change-of-address"
	GPChange      = "pds-change-of-gp"
	Death         = "pds-death-notification"
	RecordChange  = "pds-record-change"
	NumberChange  = "nhs-number-change"
	FlagsChange   = "patientflags-change"
)

// QualityChange: a person's record has got its first serious issue, or lost its last.
const QualityChange = "data-quality-change"

// BirthToMother is a birth on its way to those who asked about the mother: her shard is
// told by the newborn's.
const BirthToMother = "pds-birth-notification-to-mother"

// Notification is what the notification of a birth says beside the newborn's Patient.
// Codes and texts are as they were sent, bounded.
type Notification struct {
	BirthTime    string `json:"birthTime,omitempty"`
	WeightGrams  string `json:"weightGrams,omitempty"`
	Gestation    string `json:"gestation,omitempty"`
	Births       string `json:"births,omitempty"`
	Stillbirth   string `json:"stillbirth,omitempty"`
	Abnormality  string `json:"abnormality,omitempty"`
	Ethnicity    string `json:"ethnicity,omitempty"`
	Authority    string `json:"authority,omitempty"`
	Place        string `json:"place,omitempty"`
	PlaceName    string `json:"placeName,omitempty"`
	NotifierName string `json:"notifierName,omitempty"`
}

// Published are the kinds of what others publish: a message and a signal.
const (
	Message = "published-message"
	Signal  = "published-signal"
)

// TestSignal is the kind of what is told every quarter of an hour, of nobody.
const TestSignal = "mns-test-signal"

// ErrCorrupt is returned for a body that this package did not write.
var ErrCorrupt = errors.New("fact: corrupt body")

// format is the first byte of a body; on disk.
const format = 1

// Fact is one thing that happened.
type Fact struct {
	// Kind is one of the constants: record.Event.Type.
	Kind string
	// Of is whom it is about.
	Of record.Subject
	// Version of the Patient that the change made; 0 for what is no change of one.
	Version uint64
	// Related is the other person: the mother of a birth, the number that was retained when
	// this one was superseded. Empty where there is none. Behind it, or alone for what was
	// published, are the merged numbers that a fact came through, so that it is not passed round.
	Related string
	// Detail is what the fact itself brings: the resources of a birth notification, a
	// published message or signal.
	Detail []byte
}

// Event is the fact as a mutation carries it.
func (f Fact) Event() record.Event {
	b := make([]byte, 0, 16+len(f.Related)+len(f.Detail))
	b = append(b, format)
	b = binary.AppendUvarint(b, f.Version)
	b = binary.AppendUvarint(b, uint64(len(f.Related)))
	b = append(b, f.Related...)
	return record.Event{Type: f.Kind, Subject: f.Of, Body: append(b, f.Detail...)}
}

// Parse reads what Event wrote. Detail is a part of the event's body.
func Parse(e record.Event) (Fact, error) {
	f := Fact{Kind: e.Type, Of: e.Subject}
	b := e.Body
	if len(b) == 0 || b[0] != format {
		return Fact{}, ErrCorrupt
	}
	version, n := binary.Uvarint(b[1:])
	if n <= 0 {
		return Fact{}, ErrCorrupt
	}
	b = b[1+n:]
	length, n := binary.Uvarint(b)
	if n <= 0 || length > uint64(len(b)-n) {
		return Fact{}, ErrCorrupt
	}
	b = b[n:]
	f.Version, f.Related, f.Detail = version, string(b[:length]), b[length:]
	return f, nil
}
