package events

import (
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// person is what of one version of a Patient decides who is told, and what is told.
type person struct {
	number     string
	attributes []byte
	body       []byte
	version    uint64
	standing   people.Standing
	birth      string
	practice   string
	postcode   string
}

// newPerson reads a version of a Patient.
func newPerson(rec record.Record) (person, error) {
	standing, err := people.StandingOf(rec)
	if err != nil {
		return person{}, err
	}
	values := gjson.GetManyBytes(rec.Body, "birthDate", "generalPractitioner.0.identifier.value", "address")
	return person{
		number: string(rec.Key.Subject), attributes: rec.Attributes, body: rec.Body, version: rec.Version, standing: standing,
		birth: values[0].String(), practice: strings.ToUpper(values[1].String()), postcode: homeAddress(values[2]).Get("postalCode").String(),
	}, nil
}

// homeAddress is the address at which somebody lives: that of use home, else the first.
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

// withdrawn (I-flagged) is somebody whose number is nobody's any more. What was merged is
// not withdrawn: that it was merged is told.
func (p person) withdrawn() bool {
	return p.known() && p.standing.Status.State == people.Invalidated
}

// sensitive (S-flagged) is somebody whose whereabouts are kept secret.
func (p person) sensitive() bool {
	return p.known() && p.standing.Security != people.Unrestricted
}

// age is the person's age in whole years; false when it is not known.
func (p person) age(at time.Time) (int, bool) {
	const first = "0000-01-01" // what an incomplete date is filled up with
	born, err := time.Parse(time.DateOnly, p.birth+first[min(len(p.birth), len(first)):])
	if err != nil {
		return 0, false
	}
	years := at.Year() - born.Year()
	if at.Month() < born.Month() || at.Month() == born.Month() && at.Day() < born.Day() {
		years--
	}
	return years, true
}

func (p person) known() bool { return p.version != 0 }

// history is the two versions of a person between which a change lies, and the newest.
type history struct{ before, after, now person }

// readHistory reads a person as a change made it, and as it was before. A version that
// is kept no more is answered as the next one that is; there is none of a person who
// is not known. Without a version it is the newest.
func readHistory(r record.Reader, subject record.Subject, version uint64) (h history, err error) {
	key := record.Key{Subject: subject, Table: record.Demographics}
	for rec, err := range r.History(key) {
		if err != nil {
			return history{}, err
		}
		if len(rec.Body) == 0 {
			break
		}
		p, err := newPerson(rec)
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
