package params

import "slices"

// Format is the parameter that names the format of the response.
const Format = "_format"

// IsJSON reports whether a value of [Format] names JSON. A space counts as a plus sign that the client did not escape.
func IsJSON(format string) bool {
	switch format {
	case "json", "application/json", "application/fhir+json", "application/fhir json":
		return true
	}
	return false
}

// WithoutFormat deletes [Format] from a query if it asks only for JSON, and returns the query. Any other format stays,
// for the service to treat as an unknown parameter.
func WithoutFormat(query map[string][]string) map[string][]string {
	if !slices.ContainsFunc(query[Format], func(format string) bool { return !IsJSON(format) }) {
		delete(query, Format)
	}
	return query
}
