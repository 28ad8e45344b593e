package pointers

import (
	"cmp"
	"context"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// conditionSearch is the search of one attempt at a conditional create. Without a condition, its methods do nothing.
//
// It reads linearizably, because a transaction's view may lack a pointer that was created without a condition. A guard
// record then makes the conditional creates under one NHS number conflict, and package ordering those under different
// numbers.
type conditionSearch struct {
	*condition
	// numbers lists the patient's NHS numbers, starting with the draft's, and guards the version of the guard under each.
	numbers []record.Subject
	guards  map[record.Subject]uint64
	// found holds at most two of the matches.
	found []record.Record
}

// read searches under one of the patient's numbers.
func (a *conditionSearch) read(r record.Reader, under record.Subject) error {
	if a.condition == nil {
		return nil
	}
	guard, _, err := r.Get(alias.GuardKey(under))
	if err != nil {
		return err
	}
	a.guards[under] = guard.Version
	a.numbers = append(a.numbers, under)
	a.found, err = a.collect(r, under, a.found)
	return err
}

// checkSubjects rejects a condition that names another patient.
func (a *conditionSearch) checkSubjects() error {
	if a.condition == nil {
		return nil
	}
	for _, number := range a.subjects {
		if !slices.Contains(a.numbers, record.Subject(number)) {
			return badCondition(paramSubject, "The NHS number does not match the NHS number in the request")
		}
	}
	return nil
}

// collect appends the matches under one NHS number to found, until that has two.
func (c condition) collect(r record.Reader, under record.Subject, found []record.Record) ([]record.Record, error) {
	for rec, err := range c.wanted.scan(r, under) {
		if err != nil || len(found) > 1 {
			return found, err
		}
		attributes, err := decodeAttributes(rec.Attributes)
		if err != nil {
			return nil, err
		}
		if c.matches(storedPointer{attributes, rec}) {
			found = append(found, record.Record{Key: rec.Key, Body: slices.Clone(rec.Body)})
		}
	}
	return found, nil
}

// confirm advances the guard of the transaction's subject, or restarts the change if the condition may now have a match.
//
// Guard: every conditional create advances alias.GuardKey.
func (a *conditionSearch) confirm(tx *txn.Tx) error {
	if a.condition == nil {
		return nil
	}
	key := alias.GuardKey(tx.Subject())
	if tx.Version(key) != a.guards[tx.Subject()] {
		found, err := a.collect(tx.Untracked(), tx.Subject(), nil)
		if err != nil || len(found) > 0 || len(a.numbers) > 1 {
			return cmp.Or(err, ordering.ErrRestart)
		}
	}
	tx.Put(record.Write{Key: key})
	return nil
}

// respond returns the response to a condition that has matches. A retry of the request that created a pointer receives
// the original response instead.
func (a *conditionSearch) respond(ctx context.Context, c service.Call, person record.Subject,
	request record.RequestID) (fhir.Response, error) {
	if !request.IsZero() {
		original, err := c.Store().UpdateOnce(ctx, person, request, func(*txn.Tx) error { return nil })
		if err != nil {
			return fhir.Response{}, err
		}
		if original != nil {
			return replayed(original)
		}
	}
	if len(a.found) > 1 {
		return fhir.Response{}, reject(412, "multiple-matches", CodeBadRequest,
			"Several DocumentReferences match the query in "+headerCondition)
	}
	match := a.found[0]
	holder, err := people.ViewFunc(c.Store().View).Survivor(ctx, fhir.Number(match.Key.Subject))
	if err != nil {
		return fhir.Response{}, err
	}
	c.Redact(pointerRule, holder)
	location := created.response(ID(match.Key.Rest)).Header
	return fhir.Response{Status: 200, Header: location, Body: match.Body}, nil
}
