package locator

import (
	"context"
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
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
	// Service names the service that owns the records.
	Service string
}

// counterpart returns the operation that reads the kind in its own service.
func (k *Kind) counterpart() service.Counterpart {
	return service.Counterpart{Service: k.Service, Operation: k.Operation}
}

// kindReader is the state of one kind during a request.
type kindReader struct {
	*Kind
	service.KindReader
	// optional means that the client did not name the kind, so it is omitted if access is denied.
	optional bool
}

// read is the state of one read of a patient's records. admit chooses the kinds, and then run reads them.
type read struct {
	server    *server
	selection *vertebrav1.Selection
	kinds     []kindReader
	// numberOnly is set if the response has the surviving NHS number, but no records.
	numberOnly bool
	// These back kinds and their counterparts in the common case of one kind.
	oneKind        [1]kindReader
	oneCounterpart [1]service.Counterpart
}

// get returns the task that reads a patient's records.
func (s *server) get(selection *vertebrav1.Selection) service.BatchTask {
	q := &read{server: s, selection: selection}
	return service.BatchTask{Name: "Get", Subject: record.Subject(selection.GetNhsNumber()), Admit: q.admit, Do: q.run}
}

// run reads the admitted kinds from one view, and returns the surviving NHS number. An error in any kind fails the
// read.
func (q *read) run(ctx context.Context, c service.Call) (by string, records []*vertebrav1.Record, err error) {
	s, kinds, number := q.server, q.kinds, fhir.Number(q.selection.GetNhsNumber())
	if len(kinds) > 0 {
		hint := kinds[0].Hint
		for _, kind := range kinds[1:] {
			hint = prefetch.Join(hint, kind.Hint)
		}
		ctx = prefetch.With(ctx, hint)
	}
	_, err = c.ReadPatient(ctx, number, func(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error) {
		by, records = string(n), records[:0]
		for i := range kinds {
			resp, err := s.readKind(ctx, c, &kinds[i], r, caller, n)
			if err != nil && errors.As(err, new(*people.SupersededError)) {
				if unread := collect(r, kinds, n); unread != nil {
					err = unread // not joined, or the merge would be followed with records missing
				}
			}
			if err != nil {
				return fhir.Response{}, err
			}
			if !kinds[i].optional || resp.Status != service.StatusNoRecords {
				records = append(records, newRecord(kinds[i].Kind.Kind, resp))
			}
		}
		return fhir.Response{}, nil
	})
	if q.numberOnly {
		records = nil
	}
	return by, records, err
}

// readKind returns the patient's records of one kind. It applies the kind's visibility rule to the records of other services;
// the demographics service redacts its own.
func (s *server) readKind(ctx context.Context, c service.Call, k *kindReader, r record.Reader, caller access.Caller,
	n fhir.Number) (fhir.Response, error) {
	if k.Read == nil {
		return k.RecordKind.Respond(ctx, c, r, caller, n)
	}
	concealed, err := s.patients.Person.Redaction(r, caller, n)
	if err != nil {
		return fhir.Response{}, err
	}
	if k.Struck {
		concealed = concealed.ForParty()
	}
	if concealed != nil {
		concealed, err = directory.NameCarers(ctx, s.env.Store.Within(directory.NamesAge), concealed)
	}
	if err != nil {
		return fhir.Response{}, err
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
