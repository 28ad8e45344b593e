package proxies

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

// person is a patient or a proxy.
type person struct {
	// Holder describes the surviving NHS number, and numbers lists all that the person has had.
	people.Holder
	numbers []fhir.Number
	// body is the stored Patient, from which the next fields come.
	body  []byte
	birth string
	dead  bool
	// roles are those in which this person is the patient, under any of their numbers.
	roles []role
}

// loadPerson reads the person who has or had a number.
func loadPerson(ctx context.Context, view people.ViewFunc, n fhir.Number) (p person, err error) {
	err = view.Each(ctx, n, func(r record.Reader, holder people.Holder) error {
		p.numbers = append(p.numbers, holder.Number)
		return p.read(r, holder)
	})
	if errors.Is(err, people.ErrCircle) {
		return person{Holder: people.Holder{Number: n, Invalidated: true}, numbers: []fhir.Number{n}}, nil
	}
	return p, err
}

// loadPair reads the two people of a role.
func loadPair(ctx context.Context, view people.ViewFunc, patient, proxy fhir.Number) (person, person, error) {
	second, err := loadPerson(ctx, view, proxy)
	if err != nil {
		return person{}, person{}, err
	}
	first, err := loadPerson(ctx, view, patient)
	return first, second, err
}

// read adds what is stored under one of the person's numbers.
func (p *person) read(r record.Reader, holder people.Holder) error {
	roles, err := rolesUnder(r, record.Subject(holder.Number))
	p.roles = append(p.roles, roles...)
	if err != nil || holder.Into != "" {
		return err
	}
	rec, _, err := r.Get(people.Key(holder.Number))
	p.Holder, p.body, p.dead = holder, bytes.Clone(rec.Body), people.DeathOf(rec.Body).Dead
	p.birth = people.DemographicsOf(rec.Body).Birth
	return err
}

// reread returns the patient with the records under the transaction's subject read again, as preconditions.
//
// Guard: every new role advances guardKey.
func (p person) reread(tx *txn.Tx) (person, error) {
	holder, err := people.HolderOf(tx, fhir.Number(tx.Subject()))
	if err != nil {
		return p, err
	}
	if (holder.Number == p.Number) != (holder.Into == "") && p.exists() {
		return p, alias.ErrContended // the number has just been merged or unmerged
	}
	tx.Version(guardKey(tx.Subject()))
	p.roles = slices.DeleteFunc(slices.Clone(p.roles), func(r role) bool { return r.key.Subject == tx.Subject() })
	err = p.read(tx, holder)
	return p, err
}

func (p person) exists() bool { return p.Known && !p.Invalidated }

// visible reports whether the roles of this patient may be disclosed.
func (p person) visible() bool {
	return p.exists() && roleVisibility.Allows(visibility.Read, p.Security)
}

// practice returns the ODS code by which subscribers can filter, or nil if there is none or it must stay hidden.
func (p person) practice(now time.Time) *fhir.Value {
	code := people.CurrentPractice(p.body, now)
	if code == "" || !p.exists() || p.Security != people.Unrestricted {
		return nil
	}
	return fhir.NewString(code)
}

// localPerson reads the patient of a transaction, without their roles. It returns the zero person for a merged number,
// whose surviving record may be in another shard.
func localPerson(tx *txn.Tx) (p person, err error) {
	n := fhir.Number(tx.Subject())
	holder, err := people.HolderOf(tx.Untracked(), n)
	if err != nil || holder.Into != "" {
		return p, err
	}
	rec, _, err := tx.Untracked().Get(people.Key(n))
	return person{Holder: holder, body: bytes.Clone(rec.Body)}, err
}

func (p person) has(n fhir.Number) bool { return slices.Contains(p.numbers, n) }

// isCaller reports whether the caller is signed in as this person.
func (p person) isCaller(c access.Caller) bool {
	return c.Mode == access.Patient && p.has(fhir.Number(c.Patient))
}

// checkPair returns an error unless the two people may have the open role r. One text covers all faults of the patient,
// so that it does not reveal a restriction.
func checkPair(r role, patient, proxy person, now time.Time) error {
	switch {
	case !patient.visible() || patient.dead:
		return invalid(422, "INVALID_PATIENT", "A proxy role cannot be created for this patient")
	case !r.admits(proxy, now) || proxy.Number == patient.Number:
		return invalid(422, "INVALID_PERFORMER", "This person cannot be the patient's proxy")
	}
	return nil
}

// checkUnique returns an error if the two people have an open role other than the one with the given ID. A
// transaction covers one NHS number, so simultaneous requests for two numbers of a merged patient can leave two open
// roles, as the merge itself can.
func checkUnique(patient, proxy person, id string) error {
	isDuplicate := func(r role) bool { return r.open() && r.links(patient, proxy) && r.id() != id }
	if slices.ContainsFunc(patient.roles, isDuplicate) {
		return invalid(409, "DUPLICATE_RELATIONSHIP", "The two people already have a proposed or active role")
	}
	return nil
}

func identifierOf(n fhir.Number) *fhir.Value {
	return fhir.Object("system", people.NumberSystem, "value", string(n))
}

// resource returns the Patient that a search includes.
func (p person) resource(c access.Caller) (*fhir.Value, error) {
	shown := fhir.Object("resourceType", "Patient", "id", string(p.Number), "identifier", fhir.Array(identifierOf(p.Number)))
	if !p.exists() {
		return shown, nil
	}
	stored, err := fhir.ParseJSON(p.body)
	if err != nil {
		return nil, txn.ErrCorrupt
	}
	for _, name := range stored.Get("name").List() {
		if name.Get("use").Str() == "usual" { // former names can be sensitive
			shown.Set("name", fhir.Array(name))
			break
		}
	}
	for _, field := range [...]string{"birthDate", "generalPractitioner"} {
		if value := stored.Get(field); value != nil {
			shown.Set(field, value)
		}
	}
	p.Restrictions.For(c).Apply(shown)
	return shown, nil
}
