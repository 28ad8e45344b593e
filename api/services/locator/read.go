package locator

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// Kind is one kind of patient record.
type Kind struct {
	service.RecordKind
	// AccessRule is the access rule of the equivalent operation in the owning service.
	AccessRule access.Rule
}

// kindReader is the state of one kind during a request.
type kindReader struct {
	*Kind
	service.KindReader
	// optional means that the client did not name the kind, so it is omitted if access is denied.
	optional bool
}

// get returns the task that reads a patient's records.
func (s *server) get(caller access.Caller, selection *vertebrav1.Selection) service.BatchTask {
	number := selection.GetNhsNumber()
	if caller.Mode == access.Patient && caller.Patient != number {
		return service.BatchTask{Name: "Get", Subject: record.Subject(number), Do: s.readAsOwner(selection)}
	}
	kinds, err := s.selectKinds(caller, selection)
	return service.BatchTask{
		Name: "Get", Subject: record.Subject(number), Err: err,
		Do: func(ctx context.Context, c service.Call) (string, []*vertebrav1.Record, error) {
			return s.read(ctx, c, caller, kinds, number)
		},
	}
}

// readAsOwner returns the read for a patient who is signed in under a number other than the selected one. It is allowed
// only if both numbers are theirs.
func (s *server) readAsOwner(selection *vertebrav1.Selection) func(context.Context, service.Call) (string, []*vertebrav1.Record, error) {
	return func(ctx context.Context, c service.Call) (string, []*vertebrav1.Record, error) {
		owner, err := s.env.Store.Within(0).AsOwner(ctx, c.Caller(), selection.GetNhsNumber())
		if err != nil {
			return "", nil, err
		}
		kinds, err := s.selectKinds(owner, selection)
		if err != nil {
			return "", nil, err
		}
		return s.read(ctx, c, owner, kinds, selection.GetNhsNumber())
	}
}

// selectKinds returns the kinds that a selection names or, by default, all that the caller may see. If the caller may see
// none, it returns the first error.
func (s *server) selectKinds(caller access.Caller, selection *vertebrav1.Selection) ([]kindReader, error) {
	if len(selection.GetKinds()) > len(vertebrav1.Kind_name) {
		return nil, service.ErrNoOperation
	}
	var chosen []kindReader
	for _, kind := range selection.GetKinds() {
		at := slices.IndexFunc(s.kinds, func(k Kind) bool { return k.Kind == kind })
		if at < 0 {
			return nil, service.ErrNoOperation
		}
		chosen = append(chosen, kindReader{Kind: &s.kinds[at]})
	}
	if chosen != nil {
		return chosen, nil
	}
	var refusal error
	for i := range s.kinds {
		err := s.authorise(&s.kinds[i], caller, selection.GetNhsNumber())
		if errors.Is(err, service.ErrNoAccess) || errors.As(err, new(*fhir.Issue)) {
			refusal = cmp.Or(refusal, err)
			continue
		}
		chosen = append(chosen, kindReader{Kind: &s.kinds[i], optional: true})
	}
	if len(chosen) == 0 {
		return nil, refusal
	}
	return chosen, nil
}

// authorise checks that the caller may read a kind, and that the token covers its service. access.LoadScope covers every
// service.
func (s *server) authorise(k *Kind, caller access.Caller, number string) error {
	person := cmp.Or(k.Person, s.patients.Person)
	if err := person.AuthoriseNumber(caller, number); err != nil {
		return err
	}
	if slices.Contains(caller.Scopes, access.LoadScope) || !s.env.Server.Strict() || k.AccessRule.CoversAPI(caller) {
		return nil
	}
	return service.ErrNoAccess
}

// read reads several kinds of record from one view, and returns the surviving NHS number. An error in any kind fails
// the read. Access is checked for owner, which stands for the caller.
func (s *server) read(ctx context.Context, c service.Call, owner access.Caller, kinds []kindReader,
	number string) (by string, records []*vertebrav1.Record, err error) {
	for i := range kinds {
		// This also validates the number before it is used to find a shard.
		if err := s.authorise(kinds[i].Kind, owner, number); err != nil {
			return "", nil, err
		}
	}
	// Prepare each kind, omitting optional ones that reject the caller.
	ready := kinds[:0]
	for _, k := range kinds {
		if k.Read != nil {
			var err error
			k.KindReader, err = k.Read(ctx, c)
			if err != nil && k.optional && errors.As(err, new(*fhir.Issue)) {
				continue
			}
			if err != nil {
				return "", nil, err
			}
		}
		ready = append(ready, k)
	}
	kinds = ready
	if len(kinds) == 1 {
		ctx = prefetch.With(ctx, kinds[0].Hint)
	}
	_, err = c.ReadPatient(ctx, fhir.Number(number), func(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error) {
		by, records = string(n), records[:0]
		for i := range kinds {
			answer, err := s.answer(ctx, &kinds[i], r, caller, n)
			if err != nil && errors.As(err, new(*people.SupersededError)) {
				if unread := collect(r, kinds, n); unread != nil {
					err = unread // not joined, or the merge would be followed with records missing
				}
			}
			if err != nil {
				return fhir.Response{}, err
			}
			if !kinds[i].optional || answer.Status != service.StatusNoRecords {
				records = append(records, newRecord(kinds[i].Kind.Kind, answer))
			}
		}
		return fhir.Response{}, nil
	})
	return by, records, err
}

// answer returns the patient's records of one kind. It applies the kind's visibility rule to the records of other services;
// the demographics service redacts its own.
func (s *server) answer(ctx context.Context, k *kindReader, r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error) {
	if k.Read == nil {
		return k.RecordKind.Respond(ctx, r, caller, n)
	}
	concealed, err := s.patients.Person.Redaction(r, caller, n)
	if err != nil {
		return fhir.Response{}, err
	}
	if k.Struck {
		concealed = concealed.ForParty()
	}
	a, err := k.KindReader.Respond(r, n)
	if err == nil && a.Status == 200 {
		if a.Body, err = k.Rule.Show(visibility.Read, concealed, a.Body); err == nil && a.Body == nil {
			a.Status = service.StatusNoRecords
		}
	}
	return a, err
}

// collect gathers the records stored under a superseded number.
func collect(r record.Reader, kinds []kindReader, n fhir.Number) error {
	for i := range kinds {
		if kinds[i].Collect == nil {
			continue
		}
		if err := kinds[i].Collect(r, n); err != nil {
			return err
		}
	}
	return nil
}
