package demographics

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
)

// Headers holds the request headers that the service validates.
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

// Identify authenticates the caller.
type Identify func() (access.Caller, error)

// Admit validates the headers and authorises the caller, in the order that the public API uses for the operation.
// number is the NHS number in the path, if any. Checks that depend on the record come later. If only the number is
// rejected, Admit returns the caller with the error.
func Admit(op Operation, h Headers, number string, identify Identify) (access.Caller, error) {
	if op == OpUpdate {
		if _, ok := fhir.ParseNumber(number); !ok {
			return access.Caller{}, issues.InvalidResourceID()
		}
		if err := checkUpdateHeaders(h.IfMatch, h.ContentType); err != nil {
			return access.Caller{}, err
		}
	}
	// An empty header counts as missing, as in the public sandbox. The live gateway reports an invalid value.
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
		_, err = AuthoriseNumber(op, caller, number)
	case OpCreate, OpCreateAtBirth, OpMatch:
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

// checkSessionRole checks that role is one of the user's roles. A user with several must choose one. Other access modes
// ignore the header.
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

// checkCreateType accepts JSON, FHIR JSON or no content type.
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

// checkVersion checks that If-Match names the current version. It tolerates a missing W/ prefix or missing quotes. Any
// other malformed value is a version mismatch, as in the public mock server.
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
