package demographics

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
)

// Headers are the request headers that the service has rules about (contract 1.2).
type Headers struct {
	// RequestID is X-Request-ID; empty counts as missing.
	RequestID string
	// SessionRole is NHSD-Session-URID.
	SessionRole string
	// IfMatch is If-Match.
	IfMatch string
	// ContentType is Content-Type.
	ContentType string
}

// Identify says who the caller is, or with which issue the token is refused.
type Identify func() (access.Caller, error)

// Admit checks the headers of a request and who makes it, in the order that
// contract 1.2 gives each operation, and returns the caller. number is what the
// path says, for the operations on one person. What is in order here can still be
// refused by the rule itself, which knows the record.
func Admit(op Operation, h Headers, number string, identify Identify) (access.Caller, error) {
	if op == OpUpdate {
		if _, ok := fhir.ParseNumber(number); !ok {
			return access.Caller{}, issues.InvalidResourceID()
		}
		if err := checkUpdateHeaders(h.IfMatch, h.ContentType); err != nil {
			return access.Caller{}, err
		}
	}
	// An empty header is a missing one, as in the sandbox; the live gateway calls it an invalid value.
	switch {
	case h.RequestID == "":
		return access.Caller{}, issues.NewIssue(issues.CodeMissingValue, "Invalid request with error - X-Request-ID header must be supplied to access this resource")
	case !IsRequestID(h.RequestID):
		return access.Caller{}, issues.InvalidHeader(h.RequestID, "X-Request-ID")
	}
	caller, err := identify()
	if err != nil {
		return access.Caller{}, err
	}
	if err := checkSessionRole(caller, h.SessionRole); err != nil {
		return access.Caller{}, err
	}
	if err := Allow(op, caller); err != nil {
		return access.Caller{}, err
	}
	switch op {
	case OpRetrieve, OpUpdate, OpRelatedPersons:
		_, err = Asked(op, caller, number)
	case OpCreate, OpCreateAtBirth:
		err = checkCreateType(h.ContentType)
	case OpReplaceCoverage:
		if err = checkIfMatch(h.IfMatch); err == nil {
			err = checkCreateType(h.ContentType)
		}
	}
	return caller, err
}

// IsRequestID reports whether s is a UUID, as X-Request-ID must be.
func IsRequestID(s string) bool { return fhir.IsUUID(s) }

// checkSessionRole: a user with several roles says which; what is said is one of the
// user's. Other modes have no roles and the header is ignored.
func checkSessionRole(caller access.Caller, role string) error {
	if caller.Mode != access.HealthcareWorker {
		return nil
	}
	if role == "" && len(caller.RoleIDs) <= 1 && !caller.Roleless {
		return nil
	}
	for _, held := range caller.RoleIDs {
		if role == held {
			return nil
		}
	}
	i := issues.InvalidHeader(role, "NHSD-Session-URID")
	i.Diagnostics += ". Refer to the guidance for this header in our API Specification " +
		"https://digital.nhs.uk/developer/api-catalogue/personal-demographics-service-fhir"
	return i
}

func checkUpdateHeaders(ifMatch, contentType string) error {
	if err := checkIfMatch(ifMatch); err != nil {
		return err
	}
	if !isType(contentType, "application/json") {
		return issues.UnsupportedService()
	}
	return nil
}

// checkCreateType: a new resource is JSON. FHIR's own type for it is as good, and a body
// that does not say what it is shows it when it is read.
func checkCreateType(contentType string) error {
	if contentType != "" && !isType(contentType, "application/json") && !isType(contentType, "application/fhir+json") {
		return issues.UnsupportedService()
	}
	return nil
}

func isType(contentType, begins string) bool {
	return strings.HasPrefix(strings.ToLower(strings.TrimSpace(contentType)), begins)
}

func checkIfMatch(ifMatch string) error {
	if ifMatch == "" {
		return issues.PreconditionFailed()
	}
	return nil
}

// checkVersion: anything but the ETag of the current version is a mismatch, a header
// that is no ETag too (contract 1.9.1, where the mock and the specification differ). One that lost
// its prefix or its quotes on the way still says which version is meant.
func checkVersion(ifMatch string, current uint64) error {
	tag := strings.TrimSpace(ifMatch)
	if !strings.HasPrefix(tag, "W/") {
		if len(tag) > 1 && tag[0] == '"' && tag[len(tag)-1] == '"' {
			tag = tag[1 : len(tag)-1]
		}
		tag = `W/"` + tag + `"`
	}
	if v, ok := fhir.ParseETag(tag); !ok || v != current {
		return issues.VersionMismatch()
	}
	return nil
}
