package edge

import (
	"bytes"
	"context"
	"errors"
	"net/http"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/service"
)

// reconsider handles the error of a request that has a body. If validation rejected the body for faults of form that an
// override allows, it corrects them and runs the handler once more. It also counts the rejection or the warning.
//
// The second run applies every check again, so only a valid write is stored, and readers never meet a tolerated fault.
// To the handler it is a retry of a rejected request, with the same request ID. A valid request never gets here.
func (s *serviceHost) reconsider(ctx context.Context, c *call, o service.Operation, handle service.Handler,
	err error) (fhir.Response, error) {
	application := c.caller.Application
	if faults := validate.FaultsOf(err); faults.Rules()&validate.FormRules != 0 {
		allowed, unread := s.Override(ctx, application)
		if unread != nil {
			return fhir.Response{}, unread
		}
		if repaired, corrected := faults.Repair(o.Body.Data, allowed); repaired != nil {
			c.uncorrected, o.Body.Data = o.Body.Data, repaired // the handler reads the body from the request
			defer func() { c.uncorrected, o.Body.Data = nil, c.uncorrected }()
			var response fhir.Response
			if response, err = handle(ctx, c); err == nil {
				s.CountWarning(application, corrected)
				return corrected.Warn(response), nil
			}
		}
	}
	issue, _ := errors.AsType[*fhir.Issue](err)
	if faults := validate.FaultsOf(err); faults != nil || o.Writes && issue != nil && issue.Status == http.StatusBadRequest {
		s.CountRejection(application, faults)
	}
	return fhir.Response{}, err
}

// asSent returns the body that the client sent in place of its correction, and any other bytes unchanged. Request IDs
// are derived from it, so that a retry is recognised whichever rules warn at the time.
func (c *call) asSent(body []byte) []byte {
	if c.uncorrected != nil && bytes.Equal(body, c.sent.Data) {
		return c.uncorrected
	}
	return body
}

// Override implements service.Validation.
func (s *serviceHost) Override(ctx context.Context, application string) (validate.RuleSet, error) {
	rules, err := s.edge.override(ctx, application)
	return rules & validate.FormRules, err
}

// Enforced implements service.Validation.
func (s *serviceHost) Enforced(ctx context.Context, application string) (validate.RuleSet, error) {
	rules, err := s.edge.override(ctx, application)
	return rules & validate.NationalRules, err
}

// CountRejection implements service.Validation.
func (s *serviceHost) CountRejection(application string, faults validate.Faults) {
	if faults == nil {
		faults = validate.Faults{{Rule: validate.ServiceCheck}}
	}
	s.edge.faults.add(s.edge.cluster.Now(), application, s.Name, faults, false)
}

// CountWarning implements service.Validation.
func (s *serviceHost) CountWarning(application string, faults validate.Faults) {
	s.edge.faults.add(s.edge.cluster.Now(), application, s.Name, faults, true)
}
