package edge

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/service"
)

// headerWarning lists the rules of form that an accepted write broke, each with the first field that broke it.
const headerWarning = "Vertebra-Validation-Warning"

// reconsider handles the error of a request that has a body. If validation rejected the body for faults of form that an
// override allows, it corrects them and runs the handler once more. It also counts the rejection or the warning.
//
// The second run applies every check again, so only a valid write is stored, and readers never meet a tolerated fault.
// It is safe because a handler validates before it changes anything. A valid request never gets here.
func (s *serviceHost) reconsider(ctx context.Context, c *call, o service.Operation, handle service.Handler,
	err error) (fhir.Response, error) {
	application := c.caller.Application
	if faults := validate.FaultsOf(err); faults.Rules()&validate.FormRules != 0 {
		allowed, unread := s.Override(ctx, application)
		if unread != nil {
			return fhir.Response{}, unread
		}
		if repaired, corrected := faults.Repair(o.Body.Data, allowed); repaired != nil {
			// The handler reads the body from the request. The audit entry needs it as it was sent.
			defer func(sent []byte) { o.Body.Data = sent }(o.Body.Data)
			o.Body.Data = repaired
			var response fhir.Response
			if response, err = handle(ctx, c); err == nil {
				s.CountWarning(application, corrected)
				c.setHeader(headerWarning, warningText(corrected))
				return response, nil
			}
		}
	}
	issue, _ := errors.AsType[*fhir.Issue](err)
	if faults := validate.FaultsOf(err); faults != nil || o.Writes && issue != nil && issue.Status == http.StatusBadRequest {
		s.CountRejection(application, faults)
	}
	return fhir.Response{}, err
}

// warningText returns the value of headerWarning, a dictionary as in RFC 8941.
func warningText(corrected validate.Faults) string {
	members := make([]string, len(corrected))
	for i, f := range corrected {
		members[i] = f.Rule.String() + `="` + f.Path + `"`
	}
	return strings.Join(members, ", ")
}

// Override implements service.Validation.
func (s *serviceHost) Override(ctx context.Context, application string) (validate.RuleSet, error) {
	return s.edge.override(ctx, application)
}

// CountRejection implements service.Validation.
func (s *serviceHost) CountRejection(application string, faults validate.Faults) {
	if faults == nil {
		faults = validate.Faults{{Rule: validate.ServiceCheck}}
	}
	s.edge.faults.add(s.edge.cluster.Now(), application, s.Name, faults, false)
}

// CountWarning implements service.Validation.
func (s *serviceHost) CountWarning(application string, corrected validate.Faults) {
	s.edge.faults.add(s.edge.cluster.Now(), application, s.Name, corrected, true)
}
