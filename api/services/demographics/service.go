package demographics

import (
	"context"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/fhir/ignored"
	"vertebra/api/fhir/issues"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/access"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// Config configures the service.
type Config struct {
	// Numbers allocates the NHS number of a new patient.
	Numbers func() (fhir.Number, error)
	// Sandbox treats a Coverage request without a token as the patient's own, as the public sandbox does.
	Sandbox bool
}

// New returns the service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, numbers: c.Numbers, sandbox: c.Sandbox}
	return service.Module{
		Name:    "demographics",
		Records: s.recordTypes(),
		API: service.API{
			Prefix: basePath, NoCorrelationID: true, StatusNeedsKey: true, FormSearches: []string{"/Patient/_search"},
			Capability: capability.Details{
				Parameters: map[string][]string{"Patient": {paramIdentifier}}, IgnoredParameters: []string{paramNoise},
			},
			Proto: service.Bind[vertebrav1.DemographicsServer](s,
				vertebrav1.RegisterDemographicsServer, vertebrav1.RegisterDemographicsHandlerServer),
		},
		Access: service.Access{Policy: table, TokenOptional: true},
		Hooks: service.Hooks{
			Admin: s.adminCalls(), Seed: seedPeople,
		},
		Storage: service.Storage{
			Backfills: backfills(),
			Queries:   map[string]index.QueryMaker{QueryName: DecodeQuery},
			Profiles:  map[record.Table]*index.Profile{record.Demographics: Profile()},
			Documents: map[record.Table]func(record.Reader, record.Record, time.Time) (index.Document, error){record.Demographics: StoredDocument},
		},
		Errors: service.ErrorFormat{Mappings: []service.ErrorMapping{
			service.Contended("demographics.ClaimHeldError", service.Is[*ClaimHeldError], issues.ServiceUnavailable()),
			service.Contended("demographics.ErrNumberTaken", service.Equals(ErrNumberTaken), issues.ServiceUnavailable()),
			service.Contended("demographics.ErrContended", service.Equals(ErrContended), issues.ServiceUnavailable()),
			{Name: "demographics.UnrecordedMergeError", Is: service.Is[*UnrecordedMergeError], Fault: true}, // LoadMerged handles it
			{Name: "demographics.MergedSecurityError", Is: service.Is[*MergedSecurityError], Fault: true},   // LoadMerged handles it
			service.Fault("demographics.ErrNoNumber", ErrNoNumber),
			service.Fault("demographics.ErrBadQuery", ErrBadQuery),
		}},
	}
}

type server struct {
	vertebrav1.UnsafeDemographicsServer
	env     *service.Env
	numbers func() (fhir.Number, error)
	sandbox bool
}

// admission returns the admission check for an operation. number is the NHS number in the path, or "".
func (s *server) admission(ctx context.Context, op Operation, number string, body *httpbody.HttpBody) service.Admission {
	return func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		caller, err := Admit(op, Headers{
			RequestID: header.Get("X-Request-Id"), SessionRole: header.Get("Nhsd-Session-Urid"),
			IfMatch: header.Get("If-Match"), ContentType: typeOf(body, header.Get),
		}, number, identify)
		if err != nil && number != "" && caller.Mode == access.Patient { // only the number was rejected
			_, err = s.authorise(ctx, op, caller, number)
		}
		return caller, err
	}
}

// authorise is like AuthoriseNumber, but a patient may use any of their NHS numbers.
func (s *server) authorise(ctx context.Context, op Operation, caller access.Caller, number string) (fhir.Number, error) {
	caller, err := asOwner(ctx, s.env, caller, number)
	if err != nil {
		return "", err
	}
	return AuthoriseNumber(op, caller, number)
}

// asOwner applies people.ViewFunc.AsOwner to current data.
func asOwner(ctx context.Context, env *service.Env, caller access.Caller, number string) (access.Caller, error) {
	if caller.Mode != access.Patient {
		return caller, nil
	}
	return env.Store.Within(0).AsOwner(ctx, caller, number)
}

// typeOf returns the content type of a request. Over gRPC, the body carries it.
func typeOf(body *httpbody.HttpBody, header func(string) string) string {
	if t := body.GetContentType(); t != "" {
		return t
	}
	return header("Content-Type")
}

// ReadPatient implements vertebrav1.DemographicsServer.
func (s *server) ReadPatient(ctx context.Context, r *vertebrav1.ReadPatientRequest) (*httpbody.HttpBody, error) {
	read := service.Operation{Name: "ReadPatient", Admit: s.admission(ctx, OpRetrieve, r.GetNhsNumber(), nil)}
	return s.env.Server.Serve(ctx, read, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		return c.ReadPatient(prefetch.With(ctx, readHint), fhir.Number(r.GetNhsNumber()), ReadSurvivor)
	})
}

// ReadRelatedPersons implements vertebrav1.DemographicsServer.
func (s *server) ReadRelatedPersons(ctx context.Context, r *vertebrav1.ReadRelatedPersonsRequest) (*httpbody.HttpBody, error) {
	read := service.Operation{Name: "ReadRelatedPersons", Admit: s.admission(ctx, OpRelatedPersons, r.GetNhsNumber(), nil)}
	return s.env.Server.Serve(ctx, read, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		return c.ReadPatient(ctx, fhir.Number(r.GetNhsNumber()), func(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error) {
			return s.relatedPersons(ctx, c, r, caller, n)
		})
	})
}

// withSandboxPatient wraps an admission check so that the sandbox treats a request without a token as coming from the patient
// that it names.
func (s *server) withSandboxPatient(admit service.Admission, about func() (string, error)) service.Admission {
	if !s.sandbox {
		return admit
	}
	return func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		return admit(header, func() (access.Caller, error) {
			if _, sent := header("Authorization"); sent {
				return identify()
			}
			number, err := about()
			caller, known := access.PersonaCaller("patient-access:" + number)
			if err != nil || !known { // the handler rejects the missing number
				caller, _ = access.PersonaCaller("patient-access")
			}
			return caller, nil
		})
	}
}

// ReadCoverage implements vertebrav1.DemographicsServer.
func (s *server) ReadCoverage(ctx context.Context, r *vertebrav1.ReadCoverageRequest) (*httpbody.HttpBody, error) {
	about := func() (string, error) { return CoverageNumber(params.WithoutFormat(service.Parameters(r))) }
	read := service.Operation{Name: "ReadCoverage", Admit: s.withSandboxPatient(s.admission(ctx, OpReadCoverage, "", nil), about)}
	return s.env.Server.Serve(ctx, read, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		number, err := about()
		if err != nil {
			return fhir.Response{}, err
		}
		n, err := s.authorise(ctx, OpReadCoverage, c.Caller(), number)
		if err != nil {
			return fhir.Response{}, err
		}
		return c.ReadPatient(ctx, n, func(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error) {
			return s.coverage(ctx, c, r, caller, n)
		})
	})
}

// ReplaceCoverage implements vertebrav1.DemographicsServer.
func (s *server) ReplaceCoverage(ctx context.Context, r *vertebrav1.ReplaceCoverageRequest) (*httpbody.HttpBody, error) {
	body := r.GetBody()
	about := func() (string, error) { return CoverageSubscriber(body.GetData()) }
	replace := service.Operation{Name: "ReplaceCoverage", Writes: true, Admit: s.withSandboxPatient(s.admission(ctx, OpReplaceCoverage, "", body), about)}
	return s.env.Server.Serve(ctx, replace, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		number, err := about()
		if err != nil {
			return fhir.Response{}, err
		}
		owner, err := asOwner(ctx, s.env, c.Caller(), number)
		if err != nil {
			return fhir.Response{}, err
		}
		asked, err := AuthoriseNumber(OpReplaceCoverage, owner, number)
		if err != nil {
			return fhir.Response{}, err
		}
		request := CoverageRequest{Caller: owner, IfMatch: c.Request().Header("If-Match"), Body: body.GetData(), Links: s.env.Server.BaseURL(),
			Now: s.env.Now(), RequestID: c.Request().ID(body.GetData())}
		resp, err := ordering.Run(ctx, s.env, c, request.RequestID, func(ch *ordering.Change) (_ fhir.Response, err error) {
			if request.merged, err = mergedCoverage(ctx, s.env.Store.View, ch, asked); err != nil {
				return fhir.Response{}, err
			}
			return ch.Write(ctx, asked,
				func(tx *txn.Tx) (fhir.Response, error) {
					request := request
					request.Survivor = fhir.Number(tx.Subject())
					return ReplaceCoverage(tx, request)
				},
				func(r record.Reader, o record.Outcome) (fhir.Response, error) { // even if merged since
					rec, err := versionOf(r, record.Key{Subject: o.Subject, Table: record.Coverages}, o.Version)
					if err != nil {
						return fhir.Response{}, err
					}
					return replayCoverage(rec, o, request.Links, request.Now), nil
				})
		})
		return ignored.Warn(resp, ignoredCoverageFields(request.Body)), err
	})
}
