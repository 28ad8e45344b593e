package demographics

import (
	"context"
	"fmt"
	"io"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// PatchPatient implements vertebrav1.DemographicsServer.
func (s *server) PatchPatient(ctx context.Context, r *vertebrav1.PatchPatientRequest) (*httpbody.HttpBody, error) {
	number, body := r.GetNhsNumber(), r.GetBody()
	patch := service.Operation{Name: "PatchPatient", Writes: true, Admit: s.admission(ctx, OpUpdate, number, body)}
	return s.env.Server.Serve(ctx, patch, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		r, asked, err := PatchRequest{
			Caller: c.Caller(), Number: number, IfMatch: c.Request().Header("If-Match"), ContentType: typeOf(body, c.Request().Header), Body: body.GetData(),
			RequestID: c.Request().ID(body.GetData()),
		}.Begin(ctx, s.env)
		if err != nil {
			return fhir.Response{}, err
		}
		return c.Write(prefetch.With(ctx, patchHint), record.Subject(asked), r.RequestID, r.Rule, replayPatient(r.Caller))
	})
}

// Begin authorises the request, supplies its time, ID source and directory, and returns the parsed NHS number.
func (req PatchRequest) Begin(ctx context.Context, env *service.Env) (_ PatchRequest, _ fhir.Number, err error) {
	if req.Caller, err = asOwner(ctx, env, req.Caller, req.Number); err != nil {
		return req, "", err
	}
	asked, err := AuthoriseNumber(OpUpdate, req.Caller, req.Number)
	req.Requested, req.Now, req.NewID = req.Number, env.Now(), newIDs(env.Random)
	now := req.Now
	req.IsClosed = func(code string) (bool, error) {
		o, _, err := directory.Lookup(ctx, env.Store.Within(directory.MaxAge), code)
		return o.Inactive(now), err
	}
	return req, asked, err
}

// newIDs returns a generator of object IDs: eight upper-case hexadecimal digits, random so that they reveal no count.
// If the source fails, the IDs repeat, and the rules detect that.
func newIDs(random io.Reader) func() string {
	return func() string {
		var bits [4]byte
		_, _ = io.ReadFull(random, bits[:])
		return fmt.Sprintf("%08X", bits)
	}
}

// CreatePatient implements vertebrav1.DemographicsServer.
func (s *server) CreatePatient(ctx context.Context, r *vertebrav1.CreatePatientRequest) (*httpbody.HttpBody, error) {
	body := r.GetBody()
	create := service.Operation{Name: "CreatePatient", Writes: true, Admit: s.admission(ctx, OpCreate, "", body)}
	return s.env.Server.Serve(ctx, create, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		newcomer, err := ParseCreate(body.GetData(), s.env.Now())
		if err != nil {
			return fhir.Response{}, err
		}
		newcomer.ignorePotential, err = ParseIgnorePotential(r.GetIgnorePotentialMatches())
		if err != nil {
			return fhir.Response{}, err
		}
		return s.create(ctx, c, newcomer, body.GetData())
	})
}

// ProcessBirthDetails implements vertebrav1.DemographicsServer.
func (s *server) ProcessBirthDetails(ctx context.Context, r *vertebrav1.ProcessBirthDetailsRequest) (*httpbody.HttpBody, error) {
	body := r.GetBody()
	create := service.Operation{Name: "ProcessBirthDetails", Writes: true, Admit: s.admission(ctx, OpCreateAtBirth, "", body)}
	return s.env.Server.Serve(ctx, create, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		ignore, err := ParseIgnorePotential(r.GetIgnorePotentialMatches())
		if err != nil {
			return fhir.Response{}, err
		}
		newcomer, err := ParseBirth(body.GetData(), ignore, s.env.Now())
		c.Audit().AddNamedPatients() // includes the mother, whose record may not be read
		if err != nil {
			return fhir.Response{}, err
		}
		warning, err := s.checkMotherIsOwner(ctx, newcomer)
		if err != nil {
			return fhir.Response{}, err
		}
		resp, err := s.create(ctx, c, newcomer, body.GetData())
		return validate.Warn(resp, warning), err
	})
}

// replayPatient returns the service.ReplayFunc for writes to a Patient. It responds with the version that the original
// request wrote, redacted according to the current confidentiality.
func replayPatient(caller access.Caller) func(record.Reader, record.Outcome) (fhir.Response, error) {
	return func(r record.Reader, o record.Outcome) (fhir.Response, error) {
		key := people.Key(fhir.Number(o.Subject))
		rec, err := versionOf(r, key, o.Version)
		if err != nil {
			return fhir.Response{}, err
		}
		now, _, err := r.Get(key)
		if err != nil {
			return fhir.Response{}, err
		}
		body, err := view(caller, rec, now)
		resp := fhir.Response{Status: int(o.Status), Version: rec.Version, Body: body}
		if len(o.Note) > 0 {
			resp.Header = map[string]string{NotificationHeader: string(o.Note)}
		}
		return resp, err
	}
}

// versionOf returns a version of a record, or the current version if that one is not retained.
func versionOf(r record.Reader, key record.Key, version uint64) (record.Record, error) {
	now, ok, err := r.Get(key)
	switch {
	case err != nil:
		return record.Record{}, err
	case !ok:
		return record.Record{}, issues.ResourceNotFound()
	case now.Version == version:
		return now, nil
	}
	for rec, err := range r.History(key) {
		if err != nil {
			return record.Record{}, err
		}
		if rec.Version == version {
			return rec, nil
		}
	}
	return now, nil
}
