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
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// put returns the task that loads a resource through the service that owns its type. Any other type is parsed as a
// Patient.
func (s *server) put(caller access.Caller, put *vertebrav1.PutPerson) service.BatchTask {
	t := service.BatchTask{Name: "PutPerson", Writes: true}
	if !mayLoad(caller) {
		t.Err, t.Body = service.ErrMayNotLoad, put.GetJson()
		return t
	}
	of, kind := s.patients, fhir.StringField(put.GetJson(), "resourceType")
	if i := slices.IndexFunc(s.histories, func(h History) bool { return h.Type == kind }); i >= 0 {
		return s.putHistory(t, caller, &s.histories[i], put.GetJson())
	}
	for i := range s.kinds {
		if s.kinds[i].Type == kind && s.kinds[i].Load != nil {
			of = &s.kinds[i]
		}
	}
	t.Admit = of.admitLoad
	var loading service.LoadSpec
	var err error
	if of.Kind == s.patients.Kind {
		loading, err = of.Person.Put(put)
	} else {
		loading, err = of.Load(put.GetJson())
	}
	if err != nil {
		t.Err, t.Body = err, put.GetJson()
		return t
	}
	t.Subject, t.Load, t.Kind = loading.Subject, &loading, of.Kind
	return t
}

// preview returns the task that finds the effect of a put. It runs a Patient's transaction on a view, and discards the
// writes.
func (s *server) preview(caller access.Caller, put *vertebrav1.PutPerson) service.BatchTask {
	t := s.put(caller, put)
	load, subject, kind := t.Load, t.Subject, t.Kind
	t.Name, t.Writes, t.Load = "PreviewPerson", false, nil
	t.Do = func(ctx context.Context, c service.Call) (string, []*vertebrav1.Record, error) {
		if kind != s.patients.Kind {
			return string(subject), nil, nil
		}
		resp, err := c.Read(ctx, subject, func(r record.Reader) (fhir.Response, error) {
			tx := txn.Begin(r, subject)
			resp, err := load.Rule(tx)
			if !errors.Is(err, service.ErrNotBatchable) {
				return resp, err
			}
			// The next steps write to other shards, so assume that they succeed.
			if tx.Version(people.Key(fhir.Number(subject))) == 0 {
				return fhir.Response{Status: 201}, nil
			}
			return fhir.Response{Status: 200}, nil
		})
		return string(subject), []*vertebrav1.Record{service.LoadedRecord(kind, fhir.Response{Status: resp.Status})}, err
	}
	return t
}

// putHistory completes the task that loads a line of a generated history.
func (s *server) putHistory(t service.BatchTask, caller access.Caller, h *History, line []byte) service.BatchTask {
	if h.Scope != "" && !slices.Contains(caller.Scopes, h.Scope) {
		t.Err, t.Body = fhir.SpineCodes.Forbidden("Loading a "+h.Type+" needs the scope "+h.Scope), line
		return t
	}
	t.Admit = func(context.Context, service.Call) ([]service.Counterpart, error) {
		return []service.Counterpart{cmp.Or(h.Counterpart, service.Counterpart{Service: s.patients.Service})}, nil
	}
	loading, err := h.Load(s.env, line)
	if err != nil {
		t.Err = err
		return t
	}
	t.Subject, t.Load = loading.Subject, &loading
	return t
}

func mayLoad(caller access.Caller) bool { return table.Rule("PutPerson").Allows(caller) }

// admitLoad returns the counterpart of a load. Only its limits apply, because access.LoadScope covers every kind.
func (k *Kind) admitLoad(context.Context, service.Call) ([]service.Counterpart, error) {
	return []service.Counterpart{{Service: k.Service, Operation: k.LoadOperation}}, nil
}

// patch returns the task that changes a Patient.
func (s *server) patch(patch *vertebrav1.PatchPerson) service.BatchTask {
	return service.BatchTask{
		Name: "PatchPerson", Writes: true, Subject: record.Subject(patch.GetNhsNumber()),
		RequestID: patch.GetRequestId(), Body: patch.GetJson(),
		Admit: func(ctx context.Context, c service.Call) ([]service.Counterpart, error) {
			return s.admitPatch(ctx, c, patch.GetNhsNumber())
		},
		Do: func(ctx context.Context, c service.Call) (string, []*vertebrav1.Record, error) {
			resp, err := s.patients.Person.Patch(ctx, c, patch)
			return fhir.StringField(resp.Body, "id"), []*vertebrav1.Record{newRecord(vertebrav1.Kind_KIND_PATIENT, resp)}, err
		},
	}
}

// admitPatch authorises a patch, and returns its counterpart.
func (s *server) admitPatch(ctx context.Context, c service.Call, number string) ([]service.Counterpart, error) {
	person := s.patients.Person
	owner, err := s.asOwner(ctx, c.Caller(), number)
	if err != nil {
		return nil, err
	}
	counterpart := service.Counterpart{Service: s.patients.Service, Operation: person.PatchOperation}
	return []service.Counterpart{counterpart}, cmp.Or(
		person.CheckRole(owner, c.Request().Header(headerRole)),
		person.AuthorisePatch(owner, number),
		s.env.Batches.Authorise(counterpart, owner),
	)
}

func newRecord(kind vertebrav1.Kind, resp fhir.Response) *vertebrav1.Record {
	return &vertebrav1.Record{Kind: kind, Json: resp.Body, Version: resp.Version}
}
