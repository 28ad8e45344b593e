// Package care builds requests for vaccinations, death registrations, referrals and bookings.
//
// It is deterministic apart from ids, and safe for concurrent use. Each request carries gateway identity headers and
// its own request id, so it is safe to retry.
package care

import (
	"fmt"
	"net/http"

	"github.com/google/uuid"

	"vertebra/bench/call"
)

// Organisation is the ODS code of all services, mailboxes and callers, except the caller that books.
const Organisation = "BENCH"

const (
	numberSystem = "https://fhir.nhs.uk/Id/nhs-number"
	odsSystem    = "https://fhir.nhs.uk/Id/ods-organization-code"
)

// request returns a request from an application with the given scope. An empty format means no body.
func request(application, scope, method, path, format string, arguments ...any) call.Request {
	r := call.New(method, path)
	r.Caller = call.Provider
	r.Header = http.Header{
		"Nhsd-Access-Mode": {"application-restricted"}, "Nhsd-Application-Id": {application}, "Nhsd-Scopes": {scope},
		"Nhsd-End-User-Organisation-Ods": {Organisation}, "X-Correlation-Id": {uuid.NewString()},
	}
	if format != "" {
		r.Body = fmt.Appendf(nil, format, arguments...)
		r.Header.Set("Content-Type", "application/json")
	}
	return r
}
