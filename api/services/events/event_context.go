package events

import (
	"fmt"
	"strconv"
	"time"

	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Event is an event from the outbox.
type Event struct {
	record.Event
	// ID is unique, and is the same on every attempt.
	ID string
	// Index is the log index of the change, and Time its cluster time in Unix microseconds.
	Index uint64
	Time  int64
}

// eventContext is a decoded event, with the patient data needed to match and render it.
type eventContext struct {
	event Event
	fact  fact.Fact
	at    time.Time
	// family is the event's message family, if any. published is the exact name of a message from a client, which
	// matches only that version.
	family, published string
	// signals lists the signals that the event generates, and attributes caches the results of attribute.
	signals    []CloudEvent
	attributes map[string]string
	// people holds the patient's versions around the change.
	people history
	// reader is the view from which replaced completes people. If set, readErr is its failure, which fails the match.
	reader  record.Reader
	readErr error
	// mother and notification are set for a birth.
	mother       person
	notification fact.Notification
	// If set, relay is passed to another shard instead of matching the event here.
	relay *fact.Fact
	// message is set for a published message. rendered caches the encodings by event name and format.
	message  *Message
	rendered map[string]rendering
	// links is Book.BaseURL.
	links string
}

// sourceName is the source of the signals that Vertebra generates.
const sourceName = "https://fhir.nhs.uk/Id/nhsSpineASID/" + ownASID

// ownASID identifies Vertebra in the events that it generates.
const ownASID = "477121000324"

// newEventContext decodes an event and reads its patient. ok is false for a corrupt event, or one of another service.
func newEventContext(r record.Reader, e Event, links string) (o *eventContext, ok bool, err error) {
	o = &eventContext{event: e, at: time.UnixMicro(e.Time).UTC(), links: links, reader: r, attributes: map[string]string{}}
	if !IsFact(e.Type) {
		return o, false, nil
	}
	if o.fact, err = fact.Parse(e.Event); err != nil {
		return o, false, nil // an error would block the outbox
	}
	// For a relayed birth this reads the mother. The baby's record is in the fact.
	if o.fact.Kind != fact.TestSignal {
		o.people, err = readLatest(r, o.fact.Subject, o.fact.Version, o.at)
	}
	if err != nil {
		return o, false, err
	}
	return o, o.describe(), nil
}

// replaced returns the version before the change, which it reads when it is first needed. That version may have been
// restricted, so use it only to tell which parts have changed.
func (o *eventContext) replaced() person {
	if o.people.partial {
		var whole history
		whole, o.readErr = readHistory(o.reader, o.fact.Subject, o.fact.Version, o.at)
		o.people.before, o.people.partial = whole.before, false
	}
	return o.people.before
}

// before returns the version before the change, unless it was restricted: its details must never be disclosed.
func (o *eventContext) before() person {
	if p := o.replaced(); !p.restricted() {
		return p
	}
	return person{}
}

// IsFact reports whether events of a type are matched against subscriptions.
func IsFact(kind string) bool {
	switch kind {
	case fact.Birth, fact.BirthToMother, fact.AddressChange, fact.GPChange, fact.Death, fact.RecordChange, fact.NumberChange, fact.FlagsChange,
		fact.QualityChange, fact.Message, fact.Signal, fact.TestSignal, fact.PointerChange, fact.ListedSignal:
		return true
	}
	return false
}

// describe determines the fact's messages and signals. It reports false if the fact is corrupt.
func (o *eventContext) describe() bool {
	switch o.fact.Kind {
	case fact.Message:
		m, err := DecodeMessage(o.fact.Detail)
		if err != nil {
			return false
		}
		o.message = &m
		o.published, o.event.ID = m.Event, m.DeliveryID
		o.family, _ = familyOf(m.Event)
		return true
	case fact.Signal:
		e, err := parseStoredSignal(o.fact.Detail)
		o.signals = []CloudEvent{e}
		return err == nil
	case fact.PointerChange:
		return o.describePointer()
	case fact.Birth, fact.BirthToMother:
		return o.describeBirth()
	}
	onlySignalled := o.fact.IsAlert() || string(o.fact.Detail) == fact.FromLoad
	if _, ok := messageType(o.fact.Kind + "-1"); ok && !o.anyPatient(person.restricted) && !onlySignalled {
		o.family = o.fact.Kind
	}
	for _, name := range signalTypes(o.fact.Kind) {
		e := CloudEvent{ID: uuidOf(o.event.ID, name), Source: sourceName, Type: name, Time: o.at}
		if o.fact.Kind != fact.TestSignal {
			e.Subject = string(o.fact.Subject)
			e.DataRef = o.links + patientPath + e.Subject
			if o.fact.Kind == fact.QualityChange {
				e.DataRef = o.links + "/data-quality/v1/Patient/" + e.Subject
			}
			if o.fact.Version != 0 && !o.isInvalidation() || o.fact.Kind == fact.QualityChange {
				e.VersionID = fmt.Sprintf(`W/"%d"`, o.fact.Version)
			}
			switch {
			case !o.namesOnlyNumber():
				e.attribute = o.attribute
			case o.fact.Kind == fact.RecordChange: // a match on any other attribute would reveal it
				changed := string(o.fact.Detail) != fact.AlertIdentity
				e.Filtering = map[string]string{"nhsnumber": e.Subject, "changed_security": strconv.FormatBool(changed)}
			}
		}
		o.signals = append(o.signals, e)
	}
	return true
}

// patientPath precedes the NHS number in a Patient's URL.
const patientPath = "/personal-demographics/FHIR/R4/Patient/"

// suppressed reports whether the event must be suppressed, because a patient was restricted or invalidated at the time, or
// is now. An invalidation, an alert and a change of the restriction itself are still signalled, with only the NHS number,
// so that subscribers know to hide their copies.
func (o *eventContext) suppressed() bool {
	if o.isInvalidation() {
		return false
	}
	if o.anyPatient(person.invalidated) {
		return true
	}
	if !o.anyPatient(person.restricted) || o.fact.Kind == fact.FlagsChange || o.fact.IsAlert() {
		return false
	}
	before := o.replaced()
	changedSecurity := before.known() && before.standing.Security != o.people.after.standing.Security
	return o.fact.Kind != fact.RecordChange || !changedSecurity
}

// isInvalidation reports whether the event says that its number has become invalid, itself or with its survivor.
func (o *eventContext) isInvalidation() bool {
	return o.fact.Kind == fact.NumberChange && (o.fact.IsAlert() || o.people.after.invalidated())
}

// namesOnlyNumber reports whether the event's signals, if it is not suppressed, must say nothing else about the patient.
// A merged number does not know whether its survivor is restricted.
func (o *eventContext) namesOnlyNumber() bool {
	isMerged := o.people.now.standing.Status.State == people.Superseded
	return o.anyPatient(person.restricted) || o.isInvalidation() || o.fact.IsAlert() && (isMerged || o.fact.Version == 0)
}

// anyPatient reports whether the predicate holds for the patient, then or now, or for the mother.
func (o *eventContext) anyPatient(such func(person) bool) bool {
	return such(o.people.after) || such(o.people.now) || such(o.mother)
}
