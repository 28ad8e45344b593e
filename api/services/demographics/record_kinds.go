package demographics

import (
	"context"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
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
			Kind: vertebrav1.Kind_KIND_PATIENT, Operation: "ReadPatient", Type: "Patient",
			Load: func(line []byte) (service.LoadSpec, error) { return s.put(&vertebrav1.PutPerson{Json: line}) },
			// There is no LoadOperation: CreatePatient allocates an NHS number, which a load does not.
			Hint: readHint,
			Respond: func(_ context.Context, _ service.Call, r record.Reader, caller access.Caller,
				n fhir.Number) (fhir.Response, error) {
				return ReadSurvivor(r, caller, n)
			},
			Person: &service.PatientHooks{
				AuthoriseNumber: asked(OpRetrieve), CheckRole: checkSessionRole, Redaction: RedactionFor,
				Put: s.put, Patch: s.patch, PatchOperation: OpUpdate.name(), AuthorisePatch: asked(OpUpdate),
			},
		},
		{
			Kind: vertebrav1.Kind_KIND_RELATED_PERSONS, Operation: "ReadRelatedPersons", Person: &service.PatientHooks{AuthoriseNumber: asked(OpRelatedPersons)},
			Respond: s.relatedPersons,
		},
		{
			Kind: vertebrav1.Kind_KIND_COVERAGE, Operation: "ReadCoverage", Person: &service.PatientHooks{AuthoriseNumber: asked(OpReadCoverage)},
			Respond: s.coverage,
		},
	}
}

// put parses a loaded patient.
func (s *server) put(put *vertebrav1.PutPerson) (service.LoadSpec, error) {
	o := LineOptions{KeepMerge: put.GetKeepMerge(), Force: put.GetForce(), Mixed: !s.env.Supports(versions.Release11)}
	seed, err := ParseLine(put.GetJson(), s.env.Now(), o)
	if err != nil {
		return service.LoadSpec{}, err
	}
	return s.load(seed), nil
}

// load prepares the load of a patient. A load that merges NHS numbers is not batched with others.
func (s *server) load(seed Seed) service.LoadSpec {
	_, merges := seed.Merges()
	return service.LoadSpec{
		Subject: seed.Subject(), Unbatched: merges,
		Rule: func(tx *txn.Tx) (fhir.Response, error) {
			resp, err := Merge(tx, seed)
			resp.Body = nil // the client already has the resource
			isPatient := func(w record.Write) bool { return w.Key.Table == record.Demographics }
			if !slices.ContainsFunc(tx.Pending().Writes, isPatient) {
				resp.Status = 304 // Not Modified
			}
			return resp, err
		},
		Around: func(ctx context.Context, once func() error) error {
			return seed.LoadMerged(once, func(at record.Subject, fn txn.Func) error { return s.env.Store.Update(ctx, at, fn) })
		},
	}
}

// patch runs PatchPatient in a batch. It derives the same request ID as an HTTP PATCH, so a retry may use either
// protocol.
func (s *server) patch(ctx context.Context, c service.Call, patch *vertebrav1.PatchPerson) (fhir.Response, error) {
	number, caller := patch.GetNhsNumber(), c.Caller()
	if !fhir.IsUUID(patch.GetRequestId()) {
		return fhir.Response{}, issues.InvalidHeader(patch.GetRequestId(), "X-Request-ID")
	}
	r, asked, err := PatchRequest{
		Caller: caller, Number: number, IfMatch: fhir.ETag(patch.GetVersion()), ContentType: "application/json-patch+json", Body: patch.GetJson(),
		RequestID: service.NewRequestID(caller.Application, "PATCH", basePath+"/Patient/"+number, patch.GetRequestId(), patch.GetJson()),
	}.Begin(ctx, s.env)
	if err != nil {
		return fhir.Response{}, err
	}
	return c.Write(prefetch.With(ctx, patchHint), record.Subject(asked), r.RequestID, r.Rule, replayPatient(caller))
}
