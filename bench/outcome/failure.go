package outcome

import (
	"slices"
	"strings"
)

// The keys of [Operation.Errors] that mean an incorrect response. They keep the spelling of older result files, and a
// service's error code may follow them. Any other key means that a request failed: it got an error or no response.
const (
	// PatientMissing means that a search did not return the expected patient.
	PatientMissing = "person missing"
	// WrongContent means that the response has the wrong content, such as another patient.
	WrongContent = "other answer"
	// StaleRead means that the response predates an acknowledged write.
	StaleRead = "older version"
)

// isIncorrect reports whether a key of [Operation.Errors] means an incorrect response to the named operation.
func isIncorrect(operation, key string) bool {
	prefixes := []string{PatientMissing, WrongContent, StaleRead}
	if operation == "patient-read" || operation == "person-read" {
		// These read only patients who were loaded. No fault excuses the claim that one does not exist.
		prefixes = append(prefixes, "HTTP 404", "gRPC NotFound")
	}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// Incorrect returns the number of incorrect responses, which [Operation.Wrong] includes.
func (o Operation) Incorrect() (n int64) {
	for key, count := range o.Errors {
		if isIncorrect(o.Name, key) {
			n += count
		}
	}
	return n
}

// Incorrect returns the number of incorrect responses, which [Phase.Wrong] includes.
func (p Phase) Incorrect() (n int64) {
	for _, o := range p.Operations {
		n += o.Incorrect()
	}
	return n
}

// IncorrectAt returns the number of incorrect responses in a second of the timeline.
func (s Series) IncorrectAt(second int) int64 {
	if second >= len(s.Incorrect) {
		return 0
	}
	return s.Incorrect[second]
}

// DescribeFailure returns the wording that reports use for a key of [Operation.Errors].
func DescribeFailure(kind string) string {
	return strings.NewReplacer(
		"no answer", "no response", WrongContent, "wrong content", PatientMissing, "patient not found",
		StaleRead, "stale read",
	).Replace(kind)
}
