package operations

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/services/prescriptions/message"
)

// Current clients use separate prefixes for prescribing and dispensing, and older ones use one for both. The three FHIR
// prefixes serve the same operations and data.
const (
	prefix            = "/electronic-prescriptions/FHIR/R4"
	prescribingPrefix = "/fhir-prescribing/FHIR/R4"
	dispensingPrefix  = "/fhir-dispensing/FHIR/R4"
	trackerPrefix     = "/clinical-prescription-tracker"
	updatePrefix      = "/prescription-status-update"
)

// paths returns the methods and error format of each prefix.
func paths() []service.Path {
	reword := func(issue *fhir.Issue, own bool) *fhir.Issue {
		if own {
			return issue
		}
		return message.Translate(issue)
	}
	var all []service.Path
	for _, at := range []string{prefix, prescribingPrefix, dispensingPrefix} {
		all = append(all, service.Path{Prefix: at, Methods: message.AllowedMethods, ContentType: message.ContentType, Translate: reword})
	}
	all = append(all, service.Path{Prefix: updatePrefix, Methods: updateMethods, ContentType: message.ContentType,
		Translate: reword})
	return append(all, service.Path{Prefix: trackerPrefix, Methods: message.AllowedClinicalMethods, ContentType: message.ContentType,
		Translate: func(issue *fhir.Issue, own bool) *fhir.Issue { return message.TranslateForTracker(reword(issue, own)) }})
}

// updateMethods returns the methods of a path relative to the national address for status updates.
func updateMethods(path string) (methods []string, known bool) {
	if path != "" {
		return nil, false
	}
	return []string{"POST"}, true
}

// unrouted returns the error for a request without a route. It checks the path, then the caller, then the method.
func unrouted(_, _ string, allowed []string, identify func() (access.Caller, error)) error {
	if len(allowed) == 0 {
		return message.UnknownPath()
	}
	if _, err := message.Admit(message.Headers{}, identify); err != nil {
		return err
	}
	return message.MethodNotAllowed()
}
