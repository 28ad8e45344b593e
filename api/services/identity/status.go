package identity

import (
	"cmp"
	"context"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
)

// restrict plans Patient/$restrict, which applies to the patient whichever of their numbers the request names.
func (p *planner) restrict(ctx context.Context) error {
	n := p.in.number("patient")
	p.op.Kind, p.op.Security = kindRestrict, people.Security(p.in.code("confidentiality", "R", "V", "U")[0])
	if err := p.in.finish(); err != nil {
		return err
	}
	all, err := p.readValid(ctx, n, "patient")
	p.op.Number, p.op.ListVersion = all.survivor().Number, all.survivor().listVersion
	if all.strictest().Stricter(p.op.Security) != p.op.Security {
		p.warnings = append(p.warnings, "This lowers the restriction under every NHS number of the patient")
	}
	return err
}

// restrictSteps sets the survivor's confidentiality, and then that of each merged number. A read by a stricter one would
// otherwise stay restricted, and a load that undoes a merge would leave the separated patient unrestricted.
func (p procedure) restrictSteps() []step {
	op := p.op
	set := func(tx *txn.Tx, now time.Time) error {
		if err := cmp.Or(requireAsPlanned(tx, ""), op.requireSameNumbers(tx)); err != nil {
			return err
		}
		return p.Patients.SetSecurity(tx, op.Security, now)
	}
	spread := func(tx *txn.Tx, now time.Time) error {
		h, err := people.HolderOf(tx, fhir.Number(tx.Subject()))
		if err != nil || h.Into == "" || h.Security == op.Security {
			return err
		}
		return p.Patients.Relabel(tx, op.Security)
	}
	return []step{p.once(stepCommit, set, op.Number), p.once("spread", spread, op.numbers()...)}
}

// invalidate plans Patient/$invalidate.
func (p *planner) invalidate(ctx context.Context) error {
	p.op.Kind, p.op.Number = kindInvalidate, p.in.number("patient")
	if err := p.in.finish(); err != nil {
		return err
	}
	all, err := p.read(ctx, p.op.Number, "patient")
	switch {
	case err != nil:
		return err
	case all[0].Into != "":
		return mergedAlready("patient")
	case len(all) > 1:
		p.warnings = append(p.warnings, "The numbers that are merged into this one become invalid with it")
	}
	return nil
}

func (p procedure) invalidateSteps() []step {
	return []step{p.once(stepCommit, func(tx *txn.Tx, now time.Time) error {
		h, err := people.HolderOf(tx, p.op.Number)
		if err != nil || h.Into != "" {
			return cmp.Or(err, changed())
		}
		people.Decision{Kind: people.DecidedInvalidation}.Put(tx)
		return p.invalidateNumber(tx, now)
	}, p.op.Number)}
}

// invalidateNumber invalidates the transaction's number, and notifies its practice that the registration has ended.
func (p procedure) invalidateNumber(tx *txn.Tx, now time.Time) error {
	patient, _, err := tx.Get(people.Key(p.op.Number))
	if status, _ := people.AccessStatusOf(patient); err != nil || status.Status.State == people.Invalidated {
		return err
	}
	notice{Code: noticeEnded, Practices: []string{people.CurrentPractice(patient.Body, now)}}.emit(tx)
	return p.Patients.Invalidate(tx, now)
}

// notDuplicate plans Patient/$not-duplicate, which applies to the two surviving numbers.
func (p *planner) notDuplicate(ctx context.Context) error {
	n, other := p.in.number("patient"), p.in.number("other-patient")
	if err := p.in.finish(); err != nil {
		return err
	}
	first, err := p.readValid(ctx, n, "patient")
	if err != nil {
		return err
	}
	if first.has(other) {
		return rest.BusinessRule("Both NHS numbers belong to one patient: unmerge them instead")
	}
	second, err := p.readValid(ctx, other, "other-patient")
	if err != nil {
		return err
	}
	p.op.Kind, p.op.Number, p.op.Other = kindNotDuplicate, first.survivor().Number, second.survivor().Number
	if first.differsFrom(second) {
		p.warnings = append(p.warnings, "The back office has already recorded that these are two people")
	}
	return nil
}

func (p procedure) notDuplicateSteps() []step {
	note := func(other fhir.Number) func(*txn.Tx, time.Time) error {
		return func(tx *txn.Tx, _ time.Time) error {
			p.noteNotDuplicate(tx, other)
			return nil
		}
	}
	return []step{p.once(stepCommit, note(p.op.Other), p.op.Number), p.once("note", note(p.op.Number), p.op.Other)}
}

// noteNotDuplicate records that other is a different person from the transaction's patient.
func (p procedure) noteNotDuplicate(tx *txn.Tx, other fhir.Number) {
	key := people.NotDuplicateKey(fhir.Number(tx.Subject()), other)
	txn.Table[attribution]{ID: key.Table}.Put(tx, key, p.op.By)
}
