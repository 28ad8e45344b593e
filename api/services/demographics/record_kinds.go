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
func (s *server) kinds() []service.RecordKind {
	asked := func(op Operation) func(access.Caller, string) error {
		return func(caller access.Caller, number string) error {
			_, err := AuthoriseNumber(op, caller, number)
			return err
		}
	}
	return []service.RecordKind{
		{
			Kind: vertebrav1.Kind_KIND_PATIENT, Operation: "ReadPatient", Respond: ReadSurvivor, Type: "Patient", Load: s.load,
			Person: &service.PatientHooks{AuthoriseNumber: asked(OpRetrieve), Redaction: RedactionFor, Patch: s.patch},
		},
		{
			Kind: vertebrav1.Kind_KIND_RELATED_PERSONS, Operation: "ReadRelatedPersons", Person: &service.PatientHooks{AuthoriseNumber: asked(OpRelatedPersons)},
			Respond: func(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error) {
				return survivorRelatedPersons(r, caller, n, s.env.Server.BaseURL(), s.env.Now())
			},
		},
		{
			Kind: vertebrav1.Kind_KIND_COVERAGE, Operation: "ReadCoverage", Person: &service.PatientHooks{AuthoriseNumber: asked(OpReadCoverage)},
			Respond: func(r record.Reader, _ access.Caller, n fhir.Number) (fhir.Response, error) {
				return SurvivorCoverage(r, n, s.env.Server.BaseURL(), s.env.Now())
			},
		},
	}
}

// load prepares the load of a patient. A load that merges NHS numbers is not batched with others.
func (s *server) load(resource []byte) (service.LoadSpec, error) {
	seed, err := ParseSeedAt(resource, s.env.Now())
	if err != nil {
		return service.LoadSpec{}, err
	}
	_, merges := seed.Merges()
	return service.LoadSpec{
		Subject: seed.Subject(), Unbatched: merges,
		Rule: func(tx *txn.Tx) (fhir.Response, error) {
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
func (s *server) patch(ctx context.Context, c service.Call, patch *vertebrav1.PatchPerson) (fhir.Response, error) {
	number, caller := patch.GetNhsNumber(), c.Caller()
	if !fhir.IsUUID(patch.GetRequestId()) {
		return fhir.Response{}, issues.InvalidHeader(patch.GetRequestId(), "X-Request-ID")
	}
	if s.env.Server.Strict() && !table.Rule("PatchPatient").CoversAPI(caller) {
		return fhir.Response{}, service.ErrNoAccess
	}
	r, asked, err := PatchRequest{
		Caller: caller, Number: number, IfMatch: fhir.ETag(patch.GetVersion()), ContentType: "application/json-patch+json", Body: patch.GetJson(),
		RequestID: service.NewRequestID(caller.Application, "PATCH", basePath+"/Patient/"+number, patch.GetRequestId(), patch.GetJson()),
	}.Begin(s.env)
	if err != nil {
		return fhir.Response{}, err
	}
	return c.Write(ctx, record.Subject(asked), r.RequestID, r.Rule, replayPatient(caller))
}
