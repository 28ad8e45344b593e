package bench

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"

	"vertebra/bench/people"
)

// Protocol selects the API that clients use.
type Protocol string

// The protocols.
const (
	// HTTP is FHIR over HTTP/1.1, with one persistent connection per client.
	HTTP Protocol = "http"
	// GRPC is FHIR over gRPC, with one connection per client.
	GRPC Protocol = "grpc"
	// Unary is the locator's call for one record.
	Unary Protocol = "locator"
	// Stream is the locator's stream. Each client has its own, with one batch in flight.
	Stream Protocol = "stream"
)

// streamBatch is a typical batch size for a busy client, well below the server's limit of 1,000.
const streamBatch = 64

// Workload is one kind of request, sent repeatedly.
type Workload struct {
	// Name identifies the workload on the command line and in reports.
	Name string
	// Description is a short description.
	Description string `json:"Says"`
	Protocol    Protocol
	// Batch is the number of patients per request.
	Batch int
	// If set, trace returns a search that must find the patient, or false if the patient is unsuitable.
	trace func(people.Person, *rand.Rand) (url.Values, bool)
	// If set, record selects a request on pointers or summaries.
	record recordKind
}

// readWorkloads returns the table of all workloads, in the order in which they are run.
func readWorkloads() []Workload {
	return []Workload{
		{"read-http", "GET /Patient/{id}", HTTP, 1, nil, 0},
		{"read-grpc", "Demographics.ReadPatient", GRPC, 1, nil, 0},
		{"read-locator", "Locator.Get", Unary, 1, nil, 0},
		{"read-stream", "Locator.Stream, batches of 64", Stream, streamBatch, nil, 0},
		{"trace-exact", "family, given, gender, birth date", HTTP, 1, traceExact, 0},
		{"trace-prefix", "Sm* and a month of birth", HTTP, 1, tracePrefix, 0},
		{"trace-year", "family and a year of birth", HTTP, 1, traceYear, 0},
		{"trace-sound", "fuzzy: a family name that sounds alike, given, birth date", HTTP, 1, traceSound, 0},
		{"trace-typo", "fuzzy: a mistyped family name, given, birth date", HTTP, 1, traceTypo, 0},
		{"trace-transposed", "fuzzy: family and given name exchanged, birth date", HTTP, 1, traceTransposed, 0},
		{"trace-wildcard", "Sm*t* and a year of birth", HTTP, 1, traceWildcard, 0},
		{"trace-postcode", "family, birth date, postcode", HTTP, 1, tracePostcode, 0},
	}
}

// Trace returns the FHIR search parameters that must find p, so that other systems can be given the same query. It
// returns false if p is unsuitable or the workload is not a search.
func (w Workload) Trace(p people.Person, r *rand.Rand) (url.Values, bool) {
	if w.trace == nil {
		return nil, false
	}
	return w.trace(p, r)
}

// UnknownWorkloadError reports an unknown workload name.
type UnknownWorkloadError struct{ Name string }

// Error implements error.
func (e *UnknownWorkloadError) Error() string {
	var names []string
	for _, w := range readWorkloads() {
		names = append(names, w.Name)
	}
	return fmt.Sprintf("there is no workload %q; there are %s", e.Name, strings.Join(names, ", "))
}

// Select returns the named workloads in their standard order, or all of them if names is empty.
func Select(names []string) ([]Workload, error) {
	all := readWorkloads()
	if len(names) == 0 {
		return all, nil
	}
	for _, name := range names {
		if !slices.ContainsFunc(all, func(w Workload) bool { return w.Name == name }) {
			return nil, &UnknownWorkloadError{name}
		}
	}
	return slices.DeleteFunc(all, func(w Workload) bool { return !slices.Contains(names, w.Name) }), nil
}
