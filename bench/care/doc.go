// Package care makes up the requests of those who vaccinate, register deaths, refer and book.
//
// The contract: it is pure but for request ids, and safe for concurrent use. Each request has its own id, so it may be sent
// again, and says who calls as a gateway does.
package care

import (
	"fmt"
	"net/http"

	"github.com/google/uuid"

	"vertebra/bench/call"
)

// Organisation is the ODS code of services, mailboxes, and all callers but those who book.
const Organisation = "BENCH"

const (
	numberSystem = "https://fhir.nhs.uk/Id/nhs-number"
	odsSystem    = "https://fhir.nhs.uk/Id/ods-organization-code"
)

// request returns one of an application with a scope. Without a format it has no body.
func request(application, scope, method, path, format string, arguments ...any) call.Request {
	r := call.New(method, path)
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
