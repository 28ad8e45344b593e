package locator

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// headerRole names the role in which a user acts.
const headerRole = "Nhsd-Session-Urid"

// admit chooses and prepares the kinds to read, and returns their counterparts.
func (q *read) admit(ctx context.Context, c service.Call) ([]service.Counterpart, error) {
	s, caller := q.server, c.Caller()
	owner, err := s.asOwner(ctx, caller, q.selection.GetNhsNumber())
	if err != nil {
		return nil, err
	}
	chosen, err := s.selectKinds(q.oneKind[:0], &owner, c.Request().Header(headerRole), q.selection)
	if errors.Is(err, service.ErrNoAccess) && checksMerge(caller, q.selection) {
		q.kinds, q.numberOnly = []kindReader{{Kind: s.patients}}, true
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	q.kinds = chosen[:0]
	counterparts := q.oneCounterpart[:0]
	var denial error
	for _, k := range chosen {
		if k.Read != nil {
			k.KindReader, err = k.Read(ctx, authenticatedCall{c, caller})
			if k.optional && isDenial(err) {
				denial = cmp.Or(denial, err)
				continue
			}
			if err != nil {
				return nil, err
			}
		}
		q.kinds, counterparts = append(q.kinds, k), append(counterparts, k.counterpart())
	}
	if len(q.kinds) == 0 {
		return nil, denial
	}
	return counterparts, nil
}

// checksMerge reports whether a read is the one with which the load command checks that a merge leads to a valid
// record. That needs no more than the surviving NHS number.
func checksMerge(caller access.Caller, selection *vertebrav1.Selection) bool {
	return mayLoad(caller) && slices.Equal(selection.GetKinds(), []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT})
}

// authenticatedCall is a call whose caller stays as authenticated. One service may let the caller act for another
// organisation, which must not widen what a second service shows in the same read.
type authenticatedCall struct {
	service.Call
	caller access.Caller
}

// Caller implements service.Call.
func (c authenticatedCall) Caller() access.Caller { return c.caller }

// asOwner returns the caller for whom access to a number is checked. A patient may use any of their NHS numbers.
func (s *server) asOwner(ctx context.Context, caller access.Caller, number string) (access.Caller, error) {
	if caller.Mode != access.Patient || caller.Patient == number {
		return caller, nil
	}
	return s.env.Store.Within(0).AsOwner(ctx, caller, number)
}

// selectKinds appends to chosen the kinds that a selection names, and fails unless the caller may read them all. By
// default it appends those that the caller may read, and returns the first error if there are none.
func (s *server) selectKinds(
	chosen []kindReader, caller *access.Caller, role string, selection *vertebrav1.Selection,
) ([]kindReader, error) {
	named, number := selection.GetKinds(), selection.GetNhsNumber()
	if len(named) > len(vertebrav1.Kind_name) {
		return nil, service.ErrNoOperation
	}
	for _, kind := range named {
		at := slices.IndexFunc(s.kinds, func(k Kind) bool { return k.Kind == kind })
		if at < 0 {
			return nil, service.ErrNoOperation
		}
		if err := s.authorise(&s.kinds[at], caller, role, number); err != nil {
			return nil, err
		}
		chosen = append(chosen, kindReader{Kind: &s.kinds[at]})
	}
	if len(named) > 0 {
		return chosen, nil
	}
	var denial error
	chosen = slices.Grow(chosen, len(s.kinds))
	for i := range s.kinds {
		if err := s.authorise(&s.kinds[i], caller, role, number); err != nil {
			denial = cmp.Or(denial, err)
			continue
		}
		chosen = append(chosen, kindReader{Kind: &s.kinds[i], optional: true})
	}
	if len(chosen) == 0 {
		return nil, denial
	}
	return chosen, nil
}

// authorise checks that the caller may read a kind. It also validates the number, before that is used to find a shard.
func (s *server) authorise(k *Kind, caller *access.Caller, role, number string) error {
	if k.Person != nil { // the other services accept any role that the server does
		if err := s.patients.Person.CheckRole(*caller, role); err != nil {
			return err
		}
	}
	if err := cmp.Or(k.Person, s.patients.Person).AuthoriseNumber(*caller, number); err != nil {
		return err
	}
	return s.env.Batches.Authorise(k.counterpart(), *caller)
}

// isDenial reports whether an error from RecordKind.Read denies the caller those records.
func isDenial(err error) bool { return err != nil && service.Is[*fhir.Issue](err) }
