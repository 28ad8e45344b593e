package identity

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"slices"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The causes of a new identity.
const causeAdoption, causeGenderChange = "adoption", "gender-change"

// adultAge is the age from which a patient may have a new identity for a change of gender.
const adultAge = 18

// newIdentity plans Patient/$new-identity.
func (p *planner) newIdentity(ctx context.Context) error {
	op, now := &p.op, p.env.Now()
	n, sent := p.in.number("patient"), p.in.patient("patient-details")
	op.Kind, op.Cause = kindNewIdentity, p.in.code("cause", causeAdoption, causeGenderChange)
	if sent.Get("name") == nil || op.Cause == causeGenderChange && sent.Get("gender") == nil {
		p.in.fail("The parameter patient-details must have the new name, and for a change of gender the gender")
	}
	if err := p.in.finish(); err != nil {
		return err
	}
	all, err := p.readValid(ctx, n, "patient")
	if err != nil {
		return err
	}
	former := all.survivor()
	op.Number, op.ListVersion, op.Security = former.Number, former.listVersion, all.strictest()
	switch {
	case people.DeathOf(former.patient).Dead:
		return rest.BusinessRule("The patient has died")
	case op.Cause == causeGenderChange && !isAdult(fhir.StringField(former.patient, "birthDate"), now):
		return rest.BusinessRule("A new identity for a change of gender is only for patients aged 18 or over")
	}
	if practice := people.CurrentPractice(former.patient, now); practice != "" && sent.Get("generalPractitioner") == nil {
		closed, err := p.isClosed(ctx, practice)
		if err != nil {
			return err
		}
		if closed {
			p.warnings = append(p.warnings, "The patient's practice has closed, so the new identity has none")
		} else {
			registration := rest.Reference(rest.OrganisationSystem, practice)
			registration.SetFirst("type", fhir.NewString("Organization"))
			sent.Set("generalPractitioner", fhir.Array(registration))
		}
	}
	if op.Details, err = p.details(ctx, sent, former.patient); err != nil {
		return err
	}
	op.Secret = make([]byte, 32)
	_, err = io.ReadFull(p.env.Random, op.Secret)
	return err
}

// isAdult reports whether a patient is certainly an adult. A partial date of birth counts as its last day.
func isAdult(birth string, now time.Time) bool {
	_, born, known := calendar.ParseDays(birth)
	return known && calendar.Age(born, calendar.DayOf(now), calendar.Years) >= adultAge
}

// newIdentitySteps fences the former numbers, creates the new Patient, copies every kind of record, and ends what is
// open under the former numbers. Those that are merged stay so, and lead to the invalidated one.
func (p procedure) newIdentitySteps() []step {
	op := p.op
	fence := func(tx *txn.Tx, _ time.Time) error {
		people.Decision{Kind: people.DecidedNewIdentity}.Put(tx)
		return nil
	}
	commit := func(tx *txn.Tx, now time.Time) error {
		if err := cmp.Or(requireReplaceable(tx), op.requireDeath(tx), op.requireSameNumbers(tx)); err != nil {
			return err
		}
		return cmp.Or(p.invalidateNumber(tx, now), fence(tx, now))
	}
	former := op.formerNumbers()
	steps := []step{p.once(stepCommit, commit, op.Number), p.once("fence", fence, former[1:]...), {"create", p.create}}
	for _, kind := range p.Records {
		if kind.Life.Carry != nil {
			steps = append(steps, step{"carry/" + strconv.Itoa(int(kind.Table)), func(ctx context.Context) error {
				return p.carry(ctx, kind.RecordType, former)
			}})
		}
	}
	link := func(tx *txn.Tx, _ time.Time) error {
		links.Put(tx, links.Key(tx.Subject(), nextLink), link{op.New, op.Cause, op.By})
		return nil
	}
	announce := func(tx *txn.Tx, now time.Time) error {
		notice{Code: noticeRegister, Practices: []string{people.CurrentPractice(op.Details, now)}}.emit(tx)
		return nil
	}
	return append(steps,
		step{"carry-review", func(ctx context.Context) error { return p.carryWithheld(ctx, former) }},
		step{"retire", func(ctx context.Context) error { return p.retire(ctx, former) }},
		p.once("link", link, former...), p.once("announce", announce, op.New))
}

// formerNumbers returns the numbers that a new identity replaces, starting with the surviving one.
func (op operation) formerNumbers() []fhir.Number {
	merged := slices.DeleteFunc(op.numbers(), func(n fhir.Number) bool { return n == op.Number })
	return append([]fhir.Number{op.Number}, merged...)
}

// create stores the new Patient with the records that protect them, and locks their number. The number is saved with
// the operation first, so that every run uses the same one.
func (p procedure) create(ctx context.Context) (err error) {
	op := p.op
	if op.New == "" {
		op.New, err = p.Numbers()
		return cmp.Or(err, errStepAgain)
	}
	if err := ordering.Settle(ctx, p.env, p.lockedStore(), op.numbers()); err != nil {
		return err
	}
	var former []byte
	var status people.AccessStatus
	err = p.store.View(ctx, record.Subject(op.Number), func(r record.Reader) error {
		rec, _, err := r.Get(people.Key(op.Number))
		former = bytes.Clone(rec.Body)
		if err == nil {
			status, err = people.AccessStatusOf(rec)
		}
		return err
	})
	if err != nil {
		return err
	}
	created, now := false, p.env.Now()
	createPatient := func(tx *txn.Tx) error {
		l, version, err := locks.Get(tx, lockKey(tx.Subject()))
		created = l.Operation == p.id
		if err != nil || version != 0 {
			return err
		}
		created, err = p.Patients.Create(tx, former, decodeOptional(op.Details), op.Security.Stricter(status.Security), now)
		if created {
			locks.Put(tx, lockKey(tx.Subject()), lock{Operation: p.id})
			links.Put(tx, links.Key(tx.Subject(), formerLink), link{op.Number, op.Cause, op.By})
		}
		return err
	}
	if err = p.commitProtected(ctx, createPatient); err == nil && !created {
		op.New, err = "", errStepAgain
	}
	return err
}

// carry copies one kind of record from each former number, and lists what was withheld for review.
func (p procedure) carry(ctx context.Context, kind service.RecordType, former []fhir.Number) error {
	// The first version is the same in every attempt, whatever clients have changed since.
	var patient []byte
	err := p.store.View(ctx, record.Subject(p.op.New), func(r record.Reader) (err error) {
		patient, err = rest.Version(r, people.Key(p.op.New), 1)
		return err
	})
	if err != nil {
		return err
	}
	c, err := p.newCarrier(ctx, patient)
	for i := 0; i < len(former) && err == nil; i++ {
		if err = kind.Life.Carry(ctx, p.lockedStore(), c, former[i]); err == nil {
			err = p.listWithheld(ctx, kind.Description, c.TakeWithheld())
		}
	}
	return err
}

// newCarrier returns the carrier that rewrites records for the first version of the new Patient.
func (p procedure) newCarrier(ctx context.Context, patient []byte) (_ *carry.Carrier, err error) {
	ids := carry.Identities{FormerNumbers: p.op.formerNumbers(), Number: p.op.New}
	if ids.Patient, err = rest.Decode(patient); err != nil {
		return nil, err
	}
	for _, n := range ids.FormerNumbers {
		err := p.store.View(ctx, record.Subject(n), func(r record.Reader) error {
			described, err := p.Patients.Describe(r, n)
			ids.Former = append(ids.Former, described...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return carry.New(p.op.Secret, ids, p.env.Now()), nil
}

// retire ends what is still open under the former numbers.
func (p procedure) retire(ctx context.Context, former []fhir.Number) error {
	for _, n := range former {
		for _, kind := range p.Records {
			if kind.Life.Retire == nil {
				continue
			}
			if err := p.repeat(ctx, p.lockedStore(), n, kind.Life.Retire); err != nil {
				return err
			}
		}
	}
	return nil
}

// link leads from one identity of a patient to the other. Only findLink discloses it.
type link struct {
	Number fhir.Number `json:"number"`
	Cause  string      `json:"cause"`
	By     attribution `json:"by"`
}

var links = txn.Table[link]{ID: record.IdentityNotes}

// The Rest of the link to a number's former identity, and of that to its new one.
const formerLink, nextLink = people.FormerIdentityNote, people.NewIdentityNote

// findLink returns the identities before and after that of n's patient. It reads nothing under their numbers, so the
// audit entry names one identity only.
func findLink(ctx context.Context, view people.ViewFunc, n fhir.Number, in *parameters) (all []*fhir.Value, err error) {
	if err := in.finish(); err != nil {
		return nil, err
	}
	var seen []fhir.Number
	err = view.Each(ctx, n, func(r record.Reader, h people.Holder) error {
		for _, direction := range [...]struct{ rest, name string }{{formerLink, "former-identity"}, {nextLink, "new-identity"}} {
			l, version, err := links.Get(r, links.Key(record.Subject(h.Number), direction.rest))
			if err != nil {
				return err
			}
			if version != 0 && !slices.Contains(seen, l.Number) {
				seen = append(seen, l.Number)
				all = append(all, parameter(direction.name, "part", fhir.Array(append([]*fhir.Value{
					numberParameter("patient-identifier", l.Number), parameter("cause", "valueCode", l.Cause),
				}, l.By.parts()...)...)))
			}
		}
		return nil
	})
	return all, ignoreCircle(err)
}
