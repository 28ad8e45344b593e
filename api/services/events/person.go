package events

import (
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// person holds one version of a Patient. Its fields are decoded when matching or rendering needs them.
type person struct {
	number     string
	attributes []byte
	body       []byte
	version    uint64
	standing   people.AccessStatus
	fields     people.Fields
	// at is the time of the event.
	at time.Time
}

// newPerson reads a version of a Patient, for an event at the given time.
func newPerson(rec record.Record, at time.Time) (person, error) {
	v, err := people.VersionOf(rec)
	return person{
		number: string(rec.Key.Subject), attributes: rec.Attributes, body: rec.Body, version: rec.Version,
		standing: v.AccessStatus, fields: v.Fields, at: at,
	}, err
}

func (p person) birth() string { return gjson.ParseBytes(p.fields.BirthDate).String() }

func (p person) registration() people.Registration { return p.fields.Registration(p.at) }

func (p person) practice() string { return p.registration().Practice }

func (p person) postcode() string { return p.home().Get("postalCode").String() }

// home returns the address whose use is "home", or else the first.
func (p person) home() (home gjson.Result) {
	first := true
	gjson.ParseBytes(p.fields.Address).ForEach(func(_, a gjson.Result) bool {
		if first || a.Get("use").Str == "home" {
			home, first = a, false
		}
		return a.Get("use").Str != "home"
	})
	return home
}

// invalidated reports whether the NHS number is invalidated (I-flagged). A merged number is not.
func (p person) invalidated() bool {
	return p.known() && p.standing.Status.State == people.Invalidated
}

// restricted reports whether the patient is restricted (S-flagged).
func (p person) restricted() bool {
	return p.known() && p.standing.Security != people.Unrestricted
}

// age returns the patient's age in whole years, if it is known. A partial birth date counts from its first day.
func (p person) age(at time.Time) (int, bool) {
	born, _, known := calendar.ParseDays(p.birth())
	return calendar.Age(born, calendar.DayOf(at), calendar.Years), known
}

func (p person) known() bool { return p.version != 0 }

// history holds the versions of a patient before and after a change, and the current one.
type history struct {
	before, after, now person
	// partial means that before has not been read.
	partial bool
}

// readLatest is like readHistory, but returns a partial history if the change is the patient's latest. That takes one
// lookup, which is usually cached, instead of a scan.
func readLatest(r record.Reader, subject record.Subject, version uint64, at time.Time) (history, error) {
	rec, _, err := r.Get(record.Key{Subject: subject, Table: record.Demographics})
	switch {
	case err != nil:
		return history{}, err
	case len(rec.Body) == 0:
		return history{}, nil
	case version != 0 && version != rec.Version:
		return readHistory(r, subject, version, at)
	}
	p, err := newPerson(rec, at)
	return history{after: p, now: p, partial: true}, err
}

// readHistory reads the versions around a change. If that version has been pruned, it uses the next newer one, and for
// version 0 the current one. An unknown patient has the zero history.
func readHistory(r record.Reader, subject record.Subject, version uint64, at time.Time) (h history, err error) {
	key := record.Key{Subject: subject, Table: record.Demographics}
	for rec, err := range r.History(key) {
		if err != nil {
			return history{}, err
		}
		if len(rec.Body) == 0 {
			break
		}
		p, err := newPerson(rec, at)
		if err != nil {
			return history{}, err
		}
		if !h.now.known() {
			h.now = p
		}
		if !h.after.known() || version > 0 && rec.Version >= version {
			h.after = p
			continue
		}
		h.before = p
		break
	}
	return h, nil
}
