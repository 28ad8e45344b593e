package identity

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// unlink plans Patient/$unlink, which deletes a patient's related persons that name any number of another patient.
//
// The other patient does not change, and so is not locked. Their number may even be unknown or invalid, because a birth
// notification can name such a mother.
func (p *planner) unlink(ctx context.Context) error {
	n, other := p.in.number("patient"), p.in.number("other-patient")
	if err := p.in.finish(); err != nil {
		return err
	}
	// An older node that resumed the operation would finish it without deleting anything.
	if !p.env.Supports(versions.Release11) {
		return rest.Error(503, "transient", "A link cannot be removed until the cluster's upgrade is finalised")
	}
	all, err := p.readValid(ctx, n, "patient")
	if err != nil {
		return err
	}
	if all.has(other) {
		return rest.BusinessRule("Both NHS numbers belong to one patient: unmerge them instead")
	}
	op, survivor := &p.op, all.survivor()
	op.Kind, op.Number, op.ListVersion = kindUnlink, survivor.Number, survivor.listVersion
	op.Relative, err = people.ViewFunc(p.store.View).Numbers(ctx, other)
	if err := ignoreCircle(err); err != nil {
		return err
	}
	for _, own := range op.numbers() {
		var found []record.Key
		err := p.store.View(ctx, record.Subject(own), func(r record.Reader) (err error) {
			found, err = relatedPersonsNaming(r, own, op.Relative)
			return err
		})
		if err != nil {
			return err
		}
		if len(found) > 0 {
			return nil
		}
	}
	return rest.BusinessRule("No related person of the patient names the other patient")
}

// unlinkSteps deletes the related persons under the surviving number and then under the merged ones. The signal comes
// last, so that a subscriber who reads again finds none of them.
//
// Harmless: a patient's related persons are written with the patient, so none is added during the scan.
func (p procedure) unlinkSteps() []step {
	op := p.op
	remove := func(tx *txn.Tx, _ time.Time) error {
		found, err := relatedPersonsNaming(tx, fhir.Number(tx.Subject()), op.Relative)
		for _, key := range found {
			tx.Delete(key)
		}
		return err
	}
	commit := func(tx *txn.Tx, now time.Time) error {
		if err := requireAsPlanned(tx, ""); err != nil {
			return err
		}
		if err := op.requireSameNumbers(tx); err != nil {
			return err
		}
		return remove(tx, now)
	}
	signal := func(tx *txn.Tx, _ time.Time) error {
		// Without a new version, a subscriber could take the signal for a repeat of the last one.
		version, err := p.Patients.Advance(tx, 0)
		if err != nil {
			return err
		}
		tx.Emit(fact.Fact{Kind: fact.RecordChange, Subject: tx.Subject(), Version: version}.Event())
		return nil
	}
	merged := slices.DeleteFunc(op.numbers(), func(n fhir.Number) bool { return n == op.Number })
	return []step{
		p.once(stepCommit, commit, op.Number), p.once("spread", remove, merged...), p.once("signal", signal, op.Number),
	}
}

// relatedPersonsNaming returns the keys of the related persons under n that name one of a relative's NHS numbers.
func relatedPersonsNaming(r record.Reader, n fhir.Number, relative []fhir.Number) (keys []record.Key, err error) {
	for rec, err := range r.Scan(record.Subject(n), record.RelatedPersons) {
		if err != nil {
			return nil, err
		}
		related := gjson.ParseBytes(rec.Body)
		_, referenced, _ := strings.Cut(related.Get("patient.reference").Str, "Patient/")
		named := []string{referenced, related.Get("patient.identifier.value").Str}
		for _, value := range related.Get("identifier.#.value").Array() {
			named = append(named, value.Str)
		}
		if slices.ContainsFunc(named, func(text string) bool { return slices.Contains(relative, fhir.Number(text)) }) {
			keys = append(keys, record.Key{Subject: record.Subject(n), Table: rec.Key.Table, Rest: strings.Clone(rec.Key.Rest)})
		}
	}
	return keys, nil
}
