package bench

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"

	"vertebra/bench/people"
)

// Protocol is how clients speak to the node.
type Protocol string

// The protocols.
const (
	// HTTP is FHIR over HTTP/1.1, a kept connection a client.
	HTTP Protocol = "http"
	// GRPC is the FHIR services' own calls over gRPC, a connection a client.
	GRPC Protocol = "grpc"
	// Unary is the locator's call for one record.
	Unary Protocol = "locator"
	// Stream is the locator's stream, one a client, one batch at a time.
	Stream Protocol = "stream"
)

// streamBatch is how many reads of a stream travel together: the order of what a
// busy system has waiting, far below the 1,000 that the service takes.
const streamBatch = 64

// Workload is one kind of question, asked again and again. It is a value.
type Workload struct {
	// Name is what it is called on the command line and in reports.
	Name string
	// Says what it does in a few words.
	Says     string
	Protocol Protocol
	// Batch is how many people one call asks for.
	Batch int
	// trace makes the search that must find a person, or false for a person it does not
	// suit; nil reads by NHS number.
	trace func(people.Person, *rand.Rand) (url.Values, bool)
	// record is what is asked about a person's records beside the Patient; 0 for none.
	record recordKind
}

// workloads is the table of all workloads, in the order in which they are run.
func workloads() []Workload {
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

// Trace is the search that must find a person, as query parameters of the FHIR search;
// false for a person that the workload does not suit, and for a workload of reads. A
// comparison with another system asks both the same.
func (w Workload) Trace(p people.Person, r *rand.Rand) (url.Values, bool) {
	if w.trace == nil {
		return nil, false
	}
	return w.trace(p, r)
}

// UnknownWorkloadError is returned for a name that no workload has.
type UnknownWorkloadError struct{ Name string }

// Error implements error.
func (e *UnknownWorkloadError) Error() string {
	var names []string
	for _, w := range workloads() {
		names = append(names, w.Name)
	}
	return fmt.Sprintf("there is no workload %q; there are %s", e.Name, strings.Join(names, ", "))
}

// Select returns the workloads of the names, in the table's order; all for no name.
func Select(names []string) ([]Workload, error) {
	all := workloads()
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
