package fact

import (
	"encoding/binary"
	"errors"

	"vertebra/storage/record"
)

// The kinds of demographic fact. They are the national event names without a version, because each is delivered in
// several formats.
const (
	Birth         = "pds-birth-notification"
	AddressChange = "pds-change-of-address"
	GPChange      = "pds-change-of-gp"
	Death         = "pds-death-notification"
	RecordChange  = "pds-record-change"
	NumberChange  = "nhs-number-change"
	FlagsChange   = "patientflags-change"
)

// QualityChange reports that a record has gained its first serious data-quality issue, or lost its last.
const QualityChange = "data-quality-change"

// BirthToMother relays a birth from the newborn's shard to the mother's, for her subscribers.
const BirthToMother = "pds-birth-notification-to-mother"

// Notification holds the details of a birth that are not in the newborn's Patient. Values are kept as sent, up to a
// length limit.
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

// The kinds of fact that external systems publish.
const (
	Message = "published-message"
	Signal  = "published-signal"
)

// ListedSignal relays a fact's signals to another of the patient's NHS numbers, for the lists that have that number.
const ListedSignal = "listed-signal"

// TestSignal is a heartbeat sent every 15 minutes. It concerns no patient.
const TestSignal = "mns-test-signal"

// ErrCorrupt is returned for a body that this package did not write.
var ErrCorrupt = errors.New("fact: corrupt body")

// format is the version byte at the start of a stored body.
const format = 1

// Fact is an event about a patient.
type Fact struct {
	// Kind is one of the constants above. It is stored as record.Event.Type.
	Kind string
	// Subject is the subject of the event.
	Subject record.Subject `json:"Of"`
	// Version is the Patient version that the change created, or 0 if the Patient did not change.
	Version uint64
	// Related starts with the NHS number of the other party, if any: the mother for a birth, or the surviving number
	// for a merge. It then lists the merged numbers through which the fact has been relayed, to prevent loops.
	Related string
	// Detail is the payload of a birth notification, or of a published message or signal, or the cause of an alert, or
	// FromLoad.
	Detail []byte
}

// The Detail of an alert: a fact that says that a read under its number now hides more, or leads to another person. It is
// signalled even if the patient is restricted, and never becomes an event message. Version is 0 under a merged number.
const (
	// AlertRestriction means that the restriction which a read shows has changed.
	AlertRestriction = "restriction"
	// AlertIdentity means that the number has become invalid, or that two patients have been separated.
	AlertIdentity = "identity"
)

// FromLoad is the Detail of a change that a load has made to a Patient. It is signalled like any other change, but
// never becomes an event message. Release 0.10 would take it for an alert.
const FromLoad = "load"

// IsFromLoad reports whether an event is a fact with the Detail FromLoad.
func IsFromLoad(e record.Event) bool {
	f, err := Parse(e)
	return err == nil && string(f.Detail) == FromLoad
}

// IsAlert reports whether f is an alert.
func (f Fact) IsAlert() bool {
	isOfPatient := f.Kind == RecordChange || f.Kind == NumberChange || f.Kind == FlagsChange
	return isOfPatient && len(f.Detail) > 0 && string(f.Detail) != FromLoad
}

// Event encodes f for inclusion in a mutation.
func (f Fact) Event() record.Event {
	b := make([]byte, 0, 16+len(f.Related)+len(f.Detail))
	b = append(b, format)
	b = binary.AppendUvarint(b, f.Version)
	b = binary.AppendUvarint(b, uint64(len(f.Related)))
	b = append(b, f.Related...)
	return record.Event{Type: f.Kind, Subject: f.Subject, Body: append(b, f.Detail...)}
}

// Parse decodes the result of [Fact.Event]. The fact's Detail aliases e.Body.
func Parse(e record.Event) (Fact, error) {
	f := Fact{Kind: e.Type, Subject: e.Subject}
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
