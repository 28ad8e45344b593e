package locator

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// put returns the task that loads a resource through the service that owns its type. Any other type is parsed as a
// Patient.
func (s *server) put(caller access.Caller, put *vertebrav1.PutPerson) service.BatchTask {
	t := service.BatchTask{Name: "PutPerson", Writes: true}
	if !table.Rule("PutPerson").Allows(caller) {
		t.Err = service.ErrMayNotLoad
		return t
	}
	of, kind := s.patients, fhir.StringField(put.GetJson(), "resourceType")
	for i := range s.kinds {
		if s.kinds[i].Type == kind && s.kinds[i].Load != nil {
			of = &s.kinds[i]
		}
	}
	load := of.Load
	if put.GetKeepMerge() && of.Kind == s.patients.Kind {
		load = of.Person.LoadKeepingMerge
	}
	loading, err := load(put.GetJson())
	if err != nil {
		t.Err = err
		return t
	}
	t.Subject, t.Load, t.Kind = loading.Subject, &loading, of.Kind
	return t
}

func (s *server) patch(patch *vertebrav1.PatchPerson) service.BatchTask {
	return service.BatchTask{
		Name: "PatchPerson", Writes: true, Subject: record.Subject(patch.GetNhsNumber()),
		Do: func(ctx context.Context, c service.Call) (string, []*vertebrav1.Record, error) {
			answer, err := s.patients.Person.Patch(ctx, c, patch)
			return fhir.StringField(answer.Body, "id"), []*vertebrav1.Record{newRecord(vertebrav1.Kind_KIND_PATIENT, answer)}, err
		},
	}
}

func newRecord(kind vertebrav1.Kind, answer fhir.Response) *vertebrav1.Record {
	return &vertebrav1.Record{Kind: kind, Json: answer.Body, Version: answer.Version}
}
