package pointers

import (
	"cmp"
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// mergedTarget is a target of relatesTo under another of the patient's NHS numbers.
type mergedTarget struct {
	kind  string
	alias alias.Alias
}

// readMerged adds the targets under one of the patient's numbers to d.merged.
func (d Draft) readMerged(r record.Reader, under record.Subject) error {
	for _, related := range d.relations {
		id, valid := ParseID(related.target)
		if !valid || under == d.Person {
			continue
		}
		p, found, err := load(r, under, id)
		if err != nil {
			return err
		}
		if found {
			d.merged[id] = mergedTarget{p.kind, alias.Alias{Attempt: p.attempt, Person: under}}
		}
	}
	return nil
}

// replacedMerged returns the IDs of the pointers that a draft replaces under the patient's other numbers.
func (d Draft) replacedMerged() (ids []ID) {
	for _, related := range d.relations {
		if id := ID(related.target); related.code == "replaces" && d.merged[id].kind != "" {
			ids = append(ids, id)
		}
	}
	return ids
}

// replacedPointer identifies a pointer, as opposed to a later one with the same ID.
type replacedPointer struct {
	ID      ID            `json:"id"`
	Attempt alias.Attempt `json:"attempt"`
}

const supersedeStep ordering.Kind[replacedPointer] = "pointers/supersede"

// removeReplaced applies a supersedeStep.
func removeReplaced(tx *txn.Tx, replaced replacedPointer, _ time.Time) error {
	p, found, err := load(tx, tx.Subject(), replaced.ID)
	if err != nil || !found || p.attempt != replaced.Attempt {
		return err
	}
	return remove(tx, p)
}

// createInOrder creates a pointer that depends on the patient's others, through its relations or a condition. cond may be
// nil. Only a match of the condition has the status 200.
func (s *producer) createInOrder(ctx context.Context, c service.Call, d Draft, q Requester, request record.RequestID,
	cond *condition) (fhir.Response, error) {
	hint, under := d.hint(), fhir.Number(d.Person)
	if cond != nil {
		hint = prefetch.Join(hint, cond.wanted.hint(alias.GuardKey(""), ordering.Key("")))
	}
	ctx = prefetch.With(ctx, hint)
	resp, err := ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (none fhir.Response, err error) {
		d.merged = map[ID]mergedTarget{}
		search := conditionSearch{condition: cond, guards: map[record.Subject]uint64{}}
		err = ch.Each(ctx, under, func(r record.Reader, of people.Holder) error {
			return cmp.Or(d.readMerged(r, record.Subject(of.Number)), search.read(r, record.Subject(of.Number)))
		})
		if err = cmp.Or(err, search.checkSubjects()); err != nil {
			return none, err
		}
		for _, id := range d.replacedMerged() {
			old := d.merged[id].alias
			ch.Steps = append(ch.Steps, supersedeStep.Under(fhir.Number(old.Person), replacedPointer{id, old.Attempt}))
		}
		if len(search.found) == 0 {
			if err := ch.Claim(ctx, under); err != nil {
				return none, err
			}
			return s.create(ctx, c, d, q, request, func(tx *txn.Tx) error { return ch.Decide(tx, search.confirm) })
		}
		resp, err := search.respond(ctx, c, d.Person, request)
		if resp.Status == 200 {
			ch.Steps, d.merged = nil, nil
		}
		return resp, err
	})
	for _, id := range d.replacedMerged() {
		if old := d.merged[id].alias; err == nil && !id.name().InSlotOf(old.Person) {
			// After a failure, the next request for the ID removes its alias.
			_ = c.Store().RunProcedure(ctx, alias.NewAbandonment(id.name(), old, exists))
		}
	}
	return resp, err
}

// underOwner calls write, which replaces the pointer with the draft's ID and returns the number under which that is
// stored. If write is rejected and that is another of the patient's numbers, it runs again for that number.
func (d Draft) underOwner(ctx context.Context, c service.Call,
	write func(Draft) (fhir.Response, record.Subject, error)) (fhir.Response, error) {
	resp, owner, rejection := write(d)
	if !service.Is[*RequestError](rejection) || owner == "" || owner == d.Person {
		return resp, rejection
	}
	numbers, err := people.ViewFunc(c.Store().View).Numbers(ctx, fhir.Number(d.Person))
	if err != nil {
		return resp, err
	}
	if !slices.Contains(numbers, fhir.Number(owner)) {
		return resp, rejection
	}
	d.Person, d.document = owner, d.document.Clone()
	d.document.Get("subject").Get("identifier").Set("value", fhir.NewString(string(owner)))
	resp, _, err = write(d)
	return resp, err
}
