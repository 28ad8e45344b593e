package pointers

import (
	"io"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Registrar implements service.Pointers. The custodian can manage the resulting pointers like any others.
type Registrar struct{}

// NewID implements service.Pointers.
func (Registrar) NewID(random io.Reader, custodian string, person record.Subject) (string, error) {
	id, err := NewID(random, custodian, person)
	return string(id), err
}

// Add implements service.Pointers.
func (Registrar) Add(tx *txn.Tx, p service.Pointer, now time.Time) error {
	d := Draft{Person: record.Subject(p.Person), custodian: p.Custodian, kind: snomed + "|" + p.Type}
	var category, display string
	for _, t := range knownTypes {
		if t.Key() == d.kind {
			category, display = t.Category, t.Display
		}
	}
	concept := func(code, display string) *fhir.Value {
		return fhir.Object("coding", fhir.Array(fhir.Object("system", snomed, "code", code, "display", display)))
	}
	custodian := fhir.Object("identifier", fhir.Object("system", odsSystem, "value", p.Custodian))
	d.category = snomed + "|" + category
	d.document = fhir.Object("resourceType", "DocumentReference", "id", p.ID, "status", "current",
		"type", concept(p.Type, display), "category", fhir.Array(concept(category, categoryDisplay(category))),
		"subject", fhir.Object("identifier", fhir.Object("system", numberSystem, "value", string(p.Person))),
		"author", fhir.Array(custodian), "custodian", custodian,
		"content", fhir.Array(fhir.Object("attachment", fhir.Object("contentType", p.ContentType, "url", p.URL),
			"format", fhir.Object("system", p.Format.System, "code", p.Format.Code))))
	a := attributes{created: now, organisation: d.custodian, category: d.category, kind: d.kind}
	write := record.Write{Key: pointerKey(d.Person, ID(p.ID)), Version: a.attempt.Version(), Body: d.withServerFields(ID(p.ID), now, false).JSON()}
	tx.Require(write.Key, 0)
	tx.Put(a.write(write))
	if !p.IsCopy {
		a.signal(tx, fact.PointerCreated, write.Key)
	}
	return alias.Add(tx, ID(p.ID).name(), d.Person)
}

// Remove implements service.Pointers.
func (Registrar) Remove(tx *txn.Tx, person record.Subject, id string) error {
	p, found, err := load(tx, person, ID(id))
	if err != nil || !found {
		return err
	}
	return withdraw(tx, p)
}
