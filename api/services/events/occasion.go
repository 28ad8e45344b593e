package events

import (
	"fmt"
	"time"

	"vertebra/api/framework/fact"
	"vertebra/storage/record"
)

// Event is a fact as the outbox hands it over.
type Event struct {
	record.Event
	// ID is unique to it and the same whenever it is handed over.
	ID string
	// Index is the log index of the change in its shard; Time is when it was made, in
	// microseconds of cluster time.
	Index uint64
	Time  int64
}

// occasion is an event with what is known of those whom it is about, ready to be
// compared with subscriptions and to be told.
type occasion struct {
	event Event
	fact  fact.Fact
	at    time.Time
	// family of the messages that tell of it; "" when none do. published is its name where
	// others published it: then only that version of the family is told.
	family, published string
	// signals that tell of it.
	signals []CloudEvent
	// people is whom it is about, before and after.
	people history
	// mother of a newborn, and what the notification says.
	mother       person
	notification fact.Notification
	// relay is the fact that the mother's shard is told.
	relay *fact.Fact
	// message is what others published; rendered are our own by the event's name.
	message  *Message
	rendered map[string]rendering
	// links is Book.Links.
	links string
}

// sourceName is who our own signals come from.
const sourceName = "https://fhir.nhs.uk/Id/nhsSpineASID/" + ownASID

// ownASID is the system as whose our own events come.
const ownASID = "477121000324"

// newOccasion reads what an event is about. Not all events are facts of this package's:
// then ok is false.
func newOccasion(r record.Reader, e Event, links string) (o occasion, ok bool, err error) {
	o = occasion{event: e, at: time.UnixMicro(e.Time).UTC(), links: links}
	if !isFact(e.Type) {
		return o, false, nil
	}
	if o.fact, err = fact.Parse(e.Event); err != nil {
		return o, false, nil // nobody can be told of it: the outbox must go on
	}
	// A newborn whose mother has a number is told of in the mother's shard, and comes with the fact.
	if o.fact.Kind != fact.TestSignal {
		o.people, err = readHistory(r, o.fact.Of, o.fact.Version)
	}
	if o.people.before.sensitive() {
		o.people.before = person{} // where a person was hidden is never told afterwards
	}
	if err != nil {
		return o, false, err
	}
	return o, o.describe(), nil
}

func isFact(kind string) bool {
	switch kind {
	case fact.Birth, fact.BirthToMother, fact.AddressChange, fact.GPChange, fact.Death, fact.RecordChange, fact.NumberChange, fact.FlagsChange,
		fact.QualityChange, fact.Message, fact.Signal, fact.TestSignal:
		return true
	}
	return false
}

// describe says how the fact is told.
func (o *occasion) describe() bool {
	switch o.fact.Kind {
	case fact.Message:
		m, err := OpenMessage(o.fact.Detail)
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
	case fact.Birth, fact.BirthToMother:
		return o.describeBirth()
	}
	if _, ok := messageType(o.fact.Kind + "-1"); ok {
		o.family = o.fact.Kind
	}
	for _, name := range signalTypes(o.fact.Kind) {
		e := CloudEvent{ID: uuidOf(o.event.ID, name), Source: sourceName, Type: name, Time: o.at}
		if o.fact.Kind != fact.TestSignal {
			e.Subject = string(o.fact.Of)
			if e.DataRef = o.links + patientPath + e.Subject; o.fact.Kind == fact.QualityChange {
				e.DataRef = o.links + "/data-quality/v1/Patient/" + e.Subject
			}
			e.VersionID = fmt.Sprintf(`W/"%d"`, o.fact.Version)
			if !o.about(person.sensitive) { // or who asks for one practice's learns that the person is there
				e.Filtering = map[string]string{"gpcode": o.people.after.practice}
			}
		}
		o.signals = append(o.signals, e)
	}
	return true
}

// patientPath is where a person is read.
const patientPath = "/personal-demographics/FHIR/R4/Patient/"

// silent reports whether nothing may be told: nothing of people who were S-flagged or I-flagged
// then (contract 3.1), or are by now, since an event may be told days later. That flags changed
// is told as a signal all the same, or else nobody would learn that what they keep must not be
// shown any more: the signal says no more than the number, and so does who gets it (describe).
func (o *occasion) silent() bool {
	return o.about(person.withdrawn) || o.about(person.sensitive) && o.fact.Kind != fact.FlagsChange
}

// about reports whether any of those whom it is about was such then, or is now.
func (o *occasion) about(such func(person) bool) bool {
	return such(o.people.after) || such(o.people.now) || such(o.mother)
}
