package pointers

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// A conditional create makes at most maxConditionAttempts attempts. Its random delay after a lost race grows by
// conditionBackoff with each.
const (
	maxConditionAttempts = 16
	conditionBackoff     = 10 * time.Millisecond
)

// errRaced means that another conditional create has overtaken an attempt, which has created nothing.
var errRaced = errors.New("pointers: a concurrent conditional create came first")

// conditionAttempt is one attempt at a conditional create. Its steps are:
//
//  1. Read the guard and search the pointers under each of the patient's NHS numbers. A match ends the request. The
//     read is linearizable, because a transaction's view may lack a pointer that was created without a condition.
//  2. Advance the guard under each of the other numbers, which may be in other shards.
//  3. Advance the guard under the draft's number, in the transaction that creates the pointer.
//
// A guard advances only from the version that step 1 read. Two attempts that both found no match can therefore not both
// create: each would have had to advance the guard under the other's number before the other read it, and yet after
// its own read. A patient with one number needs no such rule, because step 3 can repeat the whole search.
type conditionAttempt struct {
	condition
	// guards holds the version of the guard under each of the patient's numbers.
	guards map[record.Subject]uint64
	// found holds at most two of the matches.
	found []record.Record
}

// createIfNoneExist creates a pointer unless the producer has one that matches the query. Only a match has the status
// 200.
func (s *producer) createIfNoneExist(ctx context.Context, c service.Call, d Draft, q Requester,
	request record.RequestID, query string) (fhir.Response, error) {
	cond, err := parseCondition(query, q)
	if err != nil {
		return fhir.Response{}, err
	}
	for n := range time.Duration(maxConditionAttempts) {
		a := &conditionAttempt{condition: cond, guards: map[record.Subject]uint64{}}
		if err := a.search(ctx, c.Store().View, d.Person); err != nil {
			return fhir.Response{}, err
		}
		if len(a.found) > 0 {
			return a.respond(ctx, c, d.Person, request)
		}
		if !s.env.Supports(versions.Release5) { // older nodes ignore the condition, and know no guard
			return s.create(ctx, c, d, q, request, nil)
		}
		var resp fhir.Response
		err := a.advanceOthers(ctx, c.Store(), d.Person)
		if err == nil {
			resp, err = s.create(ctx, c, d, q, request, a.advance)
		}
		if !errors.Is(err, errRaced) {
			return resp, err
		}
		if err := service.Pause(ctx, rand.N(n*conditionBackoff+1)); err != nil {
			break
		}
	}
	return fhir.Response{}, alias.ErrContended
}

// search is step 1. It also rejects a condition that names another patient.
func (a *conditionAttempt) search(ctx context.Context, view people.ViewFunc, person record.Subject) error {
	ctx = prefetch.With(ctx, a.wanted.hint(alias.GuardKey("")))
	err := view.Each(ctx, fhir.Number(person), func(r record.Reader, of people.Holder) error {
		under := record.Subject(of.Number)
		guard, _, err := r.Get(alias.GuardKey(under))
		if err != nil {
			return err
		}
		a.guards[under] = guard.Version
		a.found, err = a.collect(r, under, a.found)
		return err
	})
	if err != nil {
		return err
	}
	for _, number := range a.subjects {
		if _, same := a.guards[record.Subject(number)]; !same {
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

// advanceOthers is step 2.
func (a *conditionAttempt) advanceOthers(ctx context.Context, store service.Store, person record.Subject) error {
	for _, under := range slices.Sorted(maps.Keys(a.guards)) {
		if under == person {
			continue
		}
		if err := store.Update(ctx, under, a.advance); err != nil {
			return err
		}
	}
	return nil
}

// advance advances the guard of the transaction's subject, or returns errRaced.
func (a *conditionAttempt) advance(tx *txn.Tx) error {
	under := tx.Subject()
	key := alias.GuardKey(under)
	if tx.Version(key) != a.guards[under] {
		found, err := a.collect(tx.Untracked(), under, nil)
		if err != nil {
			return err
		}
		if len(found) > 0 || len(a.guards) > 1 {
			return errRaced
		}
	}
	tx.Put(record.Write{Key: key})
	return nil
}

// respond returns the response to a condition that has matches. A retry of the request that created a pointer receives
// the original response instead.
func (a *conditionAttempt) respond(ctx context.Context, c service.Call, person record.Subject,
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
