package demographics

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// paramIdentifier finds a patient by NHS number. Beside any other criterion, it is an unknown parameter.
const paramIdentifier = "identifier"

// isByIdentifier reports whether identifier is the only criterion of a search.
func isByIdentifier(query map[string][]string) bool {
	for name := range query {
		if name != paramIdentifier && name != paramCount {
			return false
		}
	}
	return len(query[paramIdentifier]) > 0
}

// findByIdentifier serves a search whose only criterion is identifier. It runs as the operation ReadPatient, so the
// permissions, rate limits and audit entry are those of a read.
func (s *server) findByIdentifier(ctx context.Context, query map[string][]string) (*httpbody.HttpBody, error) {
	number, invalid := identifiedNumber(query[paramIdentifier])
	admitRead := s.admission(ctx, OpRetrieve, number, nil)
	admit := func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		caller, err := admitRead(header, identify)
		if invalid != nil && caller.Mode.Known() { // only the number was rejected
			return caller, invalid
		}
		return caller, err
	}
	read := service.Operation{Name: OpRetrieve.name(), Admit: admit}
	return s.env.Server.Serve(ctx, read, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		if _, err := limitByCount(1, query[paramCount]); err != nil {
			return fhir.Response{}, err
		}
		resp, err := c.ReadPatient(prefetch.With(ctx, readHint), fhir.Number(number), s.searchsetOf)
		if isAbsent(err) {
			return fhir.Response{Status: 200, Body: fhir.Bundle{Timestamp: s.env.Now()}.JSON()}, nil
		}
		return resp, err
	})
}

// identifiedNumber returns the NHS number in the values of identifier, without validating it. It requires the system,
// because a hospital's own number can look like the NHS number of another patient.
func identifiedNumber(identifiers []string) (string, error) {
	number, ok := strings.CutPrefix(identifiers[0], people.NumberSystem+"|")
	if !ok || len(identifiers) > 1 {
		return "", issues.InvalidValue(strings.Join(identifiers, ","), paramIdentifier)
	}
	return number, nil
}

// searchsetOf is like ReadSurvivor, but returns the Patient in a searchset.
func (s *server) searchsetOf(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error) {
	read, err := ReadSurvivor(r, caller, n)
	if err != nil {
		return fhir.Response{}, err
	}
	entry := fhir.Entry{FullURL: s.env.Server.BaseURL() + basePath + "/Patient/" + string(n), Score: 1, Resource: read.Body}
	set := fhir.Bundle{Timestamp: s.env.Now(), Total: 1, Entries: []fhir.Entry{entry}, SearchFirst: true}
	return fhir.Response{Status: 200, Body: set.JSON()}, nil
}

// isAbsent reports whether a read responds to err with 404.
func isAbsent(err error) bool {
	issue, ok := errors.AsType[*fhir.Issue](err)
	return ok && issue.Status == 404 || errors.Is(err, people.ErrCircle)
}
