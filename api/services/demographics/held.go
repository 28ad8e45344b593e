package demographics

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// kinds returns the record kinds that the locator serves for this service.
func (s *server) kinds() []service.Held {
	asked := func(op Operation) func(access.Caller, string) error {
		return func(caller access.Caller, number string) error {
			_, err := Asked(op, caller, number)
			return err
		}
	}
	return []service.Held{
		{
			Kind: vertebrav1.Kind_KIND_PATIENT, Operation: "ReadPatient", Answer: ReadRetained, Type: "Patient", Load: s.load,
			Person: &service.Person{Asked: asked(OpRetrieve), Concealed: Concealed, Patch: s.patch},
		},
		{
			Kind: vertebrav1.Kind_KIND_RELATED_PERSONS, Operation: "ReadRelatedPersons", Person: &service.Person{Asked: asked(OpRelatedPersons)},
			Answer: func(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Answer, error) {
				return RetainedRelatedPersons(r, caller, n, s.env.Server.BaseURL(), s.env.Now())
			},
		},
		{
			Kind: vertebrav1.Kind_KIND_COVERAGE, Operation: "ReadCoverage", Person: &service.Person{Asked: asked(OpReadCoverage)},
			Answer: func(r record.Reader, _ access.Caller, n fhir.Number) (fhir.Answer, error) {
				return RetainedCoverage(r, n, s.env.Server.BaseURL(), s.env.Now())
			},
		},
	}
}

// load prepares the load of a patient. A load that merges NHS numbers is not batched with others.
func (s *server) load(resource []byte) (service.Loading, error) {
	seed, err := ParseSeedAt(resource, s.env.Now())
	if err != nil {
		return service.Loading{}, err
	}
	_, merges := seed.Merges()
	return service.Loading{
		Subject: seed.Subject(), Alone: merges,
		Rule: func(tx *txn.Tx) (fhir.Answer, error) {
			answer, err := Merge(tx, seed)
			answer.Body = nil // the client already has the resource
			return answer, err
		},
		Around: func(ctx context.Context, once func() error) error {
			return seed.LoadMerged(once, func(at record.Subject, fn txn.Func) error { return s.env.Store.Update(ctx, at, fn) })
		},
	}, nil
}

// patch runs PatchPatient in a batch. It derives the same request ID as an HTTP PATCH, so a retry may use either
// protocol.
func (s *server) patch(ctx context.Context, c service.Call, patch *vertebrav1.PatchPerson) (fhir.Answer, error) {
	number, caller := patch.GetNhsNumber(), c.Caller()
	if !fhir.IsUUID(patch.GetRequestId()) {
		return fhir.Answer{}, issues.InvalidHeader(patch.GetRequestId(), "X-Request-ID")
	}
	if s.env.Server.Strict() && !table.Line("PatchPatient").Within(caller) {
		return fhir.Answer{}, service.ErrNoAccess
	}
	r, asked, err := PatchRequest{
		Caller: caller, Number: number, IfMatch: fhir.ETag(patch.GetVersion()), ContentType: "application/json-patch+json", Body: patch.GetJson(),
		RequestID: service.NewRequestID(caller.Application, "PATCH", basePath+"/Patient/"+number, patch.GetRequestId(), patch.GetJson()),
	}.Begin(s.env)
	if err != nil {
		return fhir.Answer{}, err
	}
	return c.Write(ctx, record.Subject(asked), r.RequestID, r.Rule, ReplayPatient(caller))
}
