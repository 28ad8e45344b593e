package demographics

import (
	"bytes"
	"fmt"
	"iter"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// BackOffice changes Patients for the identity service, which checks that each change is allowed. A method that takes a
// transaction writes the Patient of its subject at most once, and emits the events of the change.
type BackOffice struct{}

// Read returns a Patient as the caller may see it.
func (BackOffice) Read(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error) {
	return ReadSurvivor(r, caller, n)
}

// Merge merges source into target by the same transactions as a load, which it runs through update. It does nothing if
// the merge exists.
func (BackOffice) Merge(source, target fhir.Number, now time.Time, update func(record.Subject, txn.Func) error) error {
	s := Seed{number: source, status: people.Status{State: people.Superseded, MergedInto: target}, announce: true}
	s.byBackOffice = true
	commit := func(tx *txn.Tx) error {
		rec, a, err := person(tx.Get(people.Key(source)))
		if into, _ := people.SupersededBy(rec); into == target {
			return nil
		}
		if err != nil {
			return err
		}
		list, err := people.MergeListOf(tx, source)
		if err != nil {
			return err
		}
		way := UnrecordedMergeError{since: list.Version, read: rec.Version, security: a.Security, into: target}
		if s.noted == nil || *s.noted != way {
			return &way
		}
		return restate(tx, now, func(_ *fhir.Value, p *Person) { p.Status = s.status })
	}
	return s.LoadMerged(func() error { return update(s.Subject(), commit) }, update)
}

// Unmerge makes a merged number a patient again, with at least the given confidentiality. details may be nil. read is
// the survivor's version, which clients may have read under the number.
func (BackOffice) Unmerge(tx *txn.Tx, details *fhir.Value, security people.Security, read uint64, now time.Time) error {
	return restate(tx, now, func(patient *fhir.Value, p *Person) {
		p.Status, p.Version = people.Status{}, max(p.Version, read+separationMargin+1)
		own := people.Security(securityOf(patient)[0])
		relabelled(own, own.Stricter(security))(patient, nil)
		applyDetails(patient, details, now)
	})
}

// Correct replaces the elements that details has. If wrong is set, the replaced values were never the patient's, and do
// not become history that a search could match.
func (BackOffice) Correct(tx *txn.Tx, details *fhir.Value, wrong bool, now time.Time) error {
	return restate(tx, now, func(patient *fhir.Value, p *Person) {
		applyDetails(patient, details, now)
		p.keepsFormer = !wrong
	})
}

// SetSecurity sets the confidentiality.
func (BackOffice) SetSecurity(tx *txn.Tx, security people.Security, now time.Time) error {
	return restate(tx, now, func(patient *fhir.Value, _ *Person) {
		relabelled(people.Security(securityOf(patient)[0]), security)(patient, nil)
	})
}

// Relabel is like SetSecurity for a merged number, whose own confidentiality no read shows. It emits no event.
func (BackOffice) Relabel(tx *txn.Tx, security people.Security) error {
	rec, _, err := tx.Get(people.Key(fhir.Number(tx.Subject())))
	if err != nil {
		return err
	}
	was, err := people.AccessStatusOf(rec)
	if err != nil {
		return err
	}
	_, err = rewrite(tx, rec, tx.NextVersion(rec.Key, rec.Version), relabelled(was.Security, security))
	return err
}

// Advance gives the Patient a new version that is higher than above, and returns it. It emits no event.
func (BackOffice) Advance(tx *txn.Tx, above uint64) (uint64, error) {
	rec, _, err := tx.Get(people.Key(fhir.Number(tx.Subject())))
	if err != nil {
		return 0, err
	}
	version := max(tx.NextVersion(rec.Key, rec.Version), above+1)
	if _, err := rewrite(tx, rec, version, func(*fhir.Value, *Register) {}); err != nil {
		return 0, err
	}
	return version, noteRaise(tx, rec, version)
}

// Invalidate withdraws the NHS number, and ends the patient's registration.
func (BackOffice) Invalidate(tx *txn.Tx, now time.Time) error {
	return restate(tx, now, func(patient *fhir.Value, p *Person) {
		p.Status = people.Status{State: people.Invalidated}
		registration := patient.Get("generalPractitioner").At(0).Get("identifier")
		if people.CurrentPractice(p.Before.Body, now) == "" || registration.Get("period").Get("end") != nil {
			return
		}
		if registration.Get("period") == nil {
			registration.Set("period", fhir.NewObject())
		}
		registration.Get("period").Set("end", periodFrom(now).Get("start"))
	})
}

// restate applies change to the transaction's Patient, and to its register and status. It writes nothing if neither the
// Patient nor the status changes.
func restate(tx *txn.Tx, now time.Time, change func(*fhir.Value, *Person)) (err error) {
	p := Person{Number: fhir.Number(tx.Subject()), Now: now}
	var found bool
	if p.Before, found, err = tx.Get(people.Key(p.Number)); err != nil {
		return err
	} else if !found {
		return issues.ResourceNotFound()
	}
	if p.RegisterBefore, _, err = tx.Get(record.Key{Subject: tx.Subject(), Table: record.Register}); err != nil {
		return err
	}
	if p.Register, err = DecodeRegister(p.RegisterBefore.Body); err != nil {
		return err
	}
	was, err := people.AccessStatusOf(p.Before)
	if err != nil {
		return err
	}
	patient, err := fhir.ParseJSON(bytes.Clone(p.Before.Body))
	if err != nil {
		return fmt.Errorf("demographics: stored Patient: %w", err)
	}
	before := patient.Clone()
	p.Status, p.Version = was.Status, tx.NextVersion(p.Before.Key, p.Before.Version)
	change(patient, &p)
	if p.Status == was.Status && fhir.Equal(before, patient) {
		return nil
	}
	patient.Get("meta").Set("versionId", fhir.NewString(strconv.FormatUint(p.Version, 10)))
	p.Body = patient.JSON()
	writes, err := PersonWrites(p)
	if err != nil {
		return err
	}
	tx.BlindWrite(writes...)
	return p.emitFacts(tx)
}

// Create stores the Patient of a new identity, and reports false if the transaction's number is in use. Unless details
// has them, it takes the gender, the date of birth and the language from the former Patient, and
// nothing else. It emits no event.
func (BackOffice) Create(tx *txn.Tx, former []byte, details *fhir.Value, security people.Security,
	now time.Time) (bool, error) {
	n := fhir.Number(tx.Subject())
	if tx.Version(people.Key(n)) != 0 || tx.Version(originKey(n)) != 0 {
		return false, nil
	}
	old, err := fhir.ParseJSON(former)
	if err != nil {
		return false, fmt.Errorf("demographics: stored Patient: %w", err)
	}
	patient := fhir.Object("gender", old.Get("gender"), "birthDate", old.Get("birthDate"))
	if language := itemWithKey(old.Get("extension"), "url", extensionNHSLanguage); language != nil {
		patient.Set("extension", fhir.Array(language))
	}
	applyDetails(patient, details, now)
	newcomer := NewPatient{patient: patient, security: security}
	body := newcomer.body(Creation{Claim: Claim{Number: n}, NewID: func() string { return "10000000" }})
	writes, err := PersonWrites(Person{Number: n, Version: 1, Body: body, Now: now})
	tx.BlindWrite(writes...)
	return err == nil, err
}

// maxDescribedVersions bounds the versions of a Patient that Describe reads. The register has the values of older ones.
const maxDescribedVersions = 100

// Describe returns what is known of the identity under one number: its Patients, register and related persons.
func (BackOffice) Describe(r record.Reader, n fhir.Number) (all []*fhir.Value, err error) {
	subject := record.Subject(n)
	for _, records := range []iter.Seq2[record.Record, error]{
		r.History(people.Key(n)), r.Scan(subject, record.Register), r.Scan(subject, record.RelatedPersons),
	} {
		seen := 0
		for rec, err := range records {
			if err != nil {
				return nil, err
			}
			if rec.Key == loadMemoryKey(subject) || rec.Key == lineHashesKey(subject) {
				continue
			}
			if seen++; seen > maxDescribedVersions && rec.Key.Table == record.Demographics {
				break
			}
			if v, err := fhir.ParseJSON(bytes.Clone(rec.Body)); err == nil {
				all = append(all, v)
			}
		}
	}
	return all, nil
}
