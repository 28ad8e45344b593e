package demographics

import (
	"bytes"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/index"
	"vertebra/storage/record"
)

// StoredDocument returns the search document of a stored Patient.
func StoredDocument(r record.Reader, stored record.Record, now time.Time) (index.Document, error) {
	p, err := storedPerson(r, stored, now)
	if err != nil {
		return nil, err
	}
	return PersonDocument(p), nil
}

// storedPerson returns a stored Patient with its register and status.
func storedPerson(r record.Reader, stored record.Record, now time.Time) (Person, error) {
	a, err := attributesOf(stored)
	if err != nil {
		return Person{}, err
	}
	register, _, err := r.Get(record.Key{Subject: stored.Key.Subject, Table: record.Register})
	if err != nil {
		return Person{}, err
	}
	p := Person{Number: fhir.Number(stored.Key.Subject), Body: stored.Body, Status: a.Status, Now: now}
	p.Register, err = DecodeRegister(register.Body)
	return p, err
}

// forIndexing returns p normalised as a load would store it today, for indexing only. An address that has ended becomes
// history, and a replaced-by link becomes a merge. Invalid values are left unchanged.
func (p Person) forIndexing() Person {
	if !p.isOutdated() {
		return p
	}
	patient, err := fhir.ParseJSON(p.Body)
	if err != nil {
		return p
	}
	f := seedForm{Seed: &Seed{number: p.Number, register: p.Register, status: p.Status}, patient: patient, now: p.Now}
	for _, step := range append(normaliseSteps[:], seedForm.readLinks) {
		_ = step(f)
	}
	p.Body, p.Register, p.Status = patient.JSON(), f.register, f.status
	return p
}

// isOutdated reports whether normalising the Patient could change its search document.
func (p Person) isOutdated() bool {
	if p.tidy || !slices.ContainsFunc(marksOfOutdated, func(mark []byte) bool { return bytes.Contains(p.Body, mark) }) {
		return false
	}
	is := false
	find := func(list string, outdated func(item gjson.Result) bool) {
		each(gjson.GetBytes(p.Body, list), func(item gjson.Result) { is = is || outdated(item) })
	}
	over := func(item gjson.Result) bool { return hasEnded(item.Get("period.end").Str, p.Now) }
	find("link", func(link gjson.Result) bool { return link.Get("type").Str == "replaced-by" })
	find("name", func(name gjson.Result) bool {
		use := name.Get("use").Str
		return use != "old" && use != "maiden" && over(name) || name.Get("family").IsArray() || name.Get("given").Type == gjson.String
	})
	for _, list := range [...]string{"address", "telecom"} {
		find(list, func(item gjson.Result) bool { return item.Get("use").Str == "old" || over(item) })
	}
	return is
}

// marksOfOutdated is a fast filter for isOutdated: a Patient without any of these needs no decoding.
var marksOfOutdated = [][]byte{[]byte(`"end":`), []byte(`"replaced-by"`), []byte(`"old"`), []byte(`"family":[`), []byte(`"given":"`)}
