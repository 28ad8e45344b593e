package demographics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// recordedDeath is the death in a Patient, in a form that can be copied to another. It is zero for a living patient.
//
// A death holds for all of a patient's NHS numbers, and readers look only at the surviving record. That record therefore
// inherits the death of a merged one, in the same steps as a restriction. Register.DeathFrom remembers the origin, so
// that an unmerge can take the death away again.
type recordedDeath struct {
	// date is deceasedDateTime, and notification the JSON of the extension. One of them may be empty.
	date, notification string
	// from is the number that the death was recorded for, if that is not the number of the record that has it.
	from fhir.Number
}

func (d recordedDeath) isSet() bool { return d.date != "" || d.notification != "" }

// deathIn returns the death in a Patient's JSON.
func deathIn(body []byte) (d recordedDeath, err error) {
	death := people.DeathOf(body)
	if !death.Dead {
		return d, nil
	}
	patient, err := fhir.ParseJSON(body)
	if err != nil {
		return d, fmt.Errorf("demographics: stored Patient: %w", err)
	}
	canonicalURLs(patient)
	if notification := deathNotification(patient); notification != nil {
		d.notification = string(notification.JSON())
	}
	d.date = death.Date
	if !d.isSet() { // an earlier release stored deceasedBoolean
		d.notification = string(informalDeath().JSON())
	}
	return d, nil
}

// storedDeath returns the death of a stored Patient.
func storedDeath(r record.Reader, patient record.Record) (recordedDeath, error) {
	d, err := deathIn(patient.Body)
	if err != nil || !d.isSet() {
		return d, err
	}
	stored, _, err := r.Get(record.Key{Subject: patient.Key.Subject, Table: record.Register})
	if err != nil {
		return d, err
	}
	register, err := DecodeRegister(stored.Body)
	d.from = register.DeathFrom
	return d, err
}

// bequeathedDeath returns the death that other numbers inherit from the stored number n.
func bequeathedDeath(r record.Reader, n fhir.Number) (d recordedDeath, err error) {
	patient, _, err := r.Get(people.Key(n))
	if err != nil {
		return d, err
	}
	if d, err = storedDeath(r, patient); d.isSet() {
		d.from = cmp.Or(d.from, n)
	}
	return d, err
}

// bequeathedDeath returns the death that other numbers inherit from the seed.
func (s Seed) bequeathedDeath() (recordedDeath, error) {
	d, err := deathIn(s.body(1))
	if d.isSet() {
		d.from = cmp.Or(s.register.DeathFrom, s.number)
	}
	return d, err
}

// set replaces the death in a Patient with d. It leaves out a date that precedes the patient's birth, because no load
// or update would accept the result.
func (d recordedDeath) set(patient *fhir.Value, register *Register) {
	var notification *fhir.Value
	if d.notification != "" {
		notification, _ = fhir.ParseJSON([]byte(d.notification)) // deathIn has encoded it
	}
	if people.DiedBeforeBirth(patient.Get("birthDate").Str(), d.date) {
		d.date, notification = "", cmp.Or(notification, informalDeath())
	}
	setDeath(patient, d.date, notification)
	register.DeathFrom = d.from
}

// dropInheritedDeaths is the AfterUnmerge of a Patient. A record that inherited its death from a number that is no
// longer the patient's gets the death of another of the patient's numbers, or none.
func dropInheritedDeaths(ctx context.Context, store service.Store, u service.Unmerge) error {
	deaths, into := map[fhir.Number]recordedDeath{}, map[fhir.Number]fhir.Number{}
	var numbers []fhir.Number
	err := people.ViewFunc(store.View).Each(ctx, u.From, func(r record.Reader, h people.Holder) (err error) {
		numbers, into[h.Number] = append(numbers, h.Number), h.Into
		deaths[h.Number], err = bequeathedDeath(r, h.Number)
		return err
	})
	if err != nil && !errors.Is(err, people.ErrCircle) {
		return err
	}
	// remaining holds the death that each number still inherits from those merged into it.
	remaining := map[fhir.Number]recordedDeath{}
	for _, n := range numbers {
		for at, hops := into[n], 0; deaths[n].from == n && at != "" && hops < people.MaxHops; at, hops = into[at], hops+1 {
			remaining[at] = cmp.Or(remaining[at], deaths[n])
		}
	}
	for _, n := range numbers {
		from := deaths[n].from
		if from == "" || slices.Contains(numbers, from) {
			continue
		}
		err := store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
			return replaceInheritedDeath(tx, from, remaining[n], u.Until)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// replaceInheritedDeath replaces the death of the transaction's patient with next, if it was inherited from the given
// number.
func replaceInheritedDeath(tx *txn.Tx, from fhir.Number, next recordedDeath, now time.Time) error {
	patient, _, err := tx.Get(people.Key(fhir.Number(tx.Subject())))
	if err != nil {
		return err
	}
	death, err := storedDeath(tx, patient)
	switch {
	case err != nil || death.from != from:
		return err
	case !next.isSet():
		return WithdrawDeath(tx, patient, now)
	}
	p, err := rewrite(tx, patient, tx.NextVersion(patient.Key, patient.Version), next.set)
	if err != nil || p.Status.State != people.Live {
		return err
	}
	return p.emitFacts(tx)
}
