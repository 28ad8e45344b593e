package events

import (
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// person holds one version of a Patient, with the fields that matching uses.
type person struct {
	number     string
	attributes []byte
	body       []byte
	version    uint64
	standing   people.AccessStatus
	birth      string
	practice   string
	// registered is the start of the registration with practice.
	registered string
	postcode   string
}

// newPerson reads a version of a Patient, for an event at the given time.
func newPerson(rec record.Record, at time.Time) (person, error) {
	standing, err := people.AccessStatusOf(rec)
	if err != nil {
		return person{}, err
	}
	values, registration := gjson.GetManyBytes(rec.Body, "birthDate", "address"), people.CurrentRegistration(rec.Body, at)
	return person{
		number: string(rec.Key.Subject), attributes: rec.Attributes, body: rec.Body, version: rec.Version, standing: standing,
		birth: values[0].String(), postcode: homeAddress(values[1]).Get("postalCode").String(),
		practice: registration.Practice, registered: registration.Start,
	}, nil
}

// homeAddress returns the address whose use is "home", or else the first.
func homeAddress(addresses gjson.Result) (home gjson.Result) {
	first := true
	addresses.ForEach(func(_, a gjson.Result) bool {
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
	born, _, known := calendar.ParseDays(p.birth)
	return calendar.Age(born, calendar.DayOf(at), calendar.Years), known
}

func (p person) known() bool { return p.version != 0 }

// history holds the versions of a patient before and after a change, and the current one.
type history struct{ before, after, now person }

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
