package clinical

import (
	"cmp"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// Describe returns the first text or display name in the concepts, or else the first code.
func Describe(concepts ...*fhir.Value) string {
	var name, code string
	for _, c := range concepts {
		name, code = cmp.Or(name, nameOf(c)), cmp.Or(code, firstCode(c))
	}
	return cmp.Or(name, code, "Not named")
}

// nameOf returns the text of a CodeableConcept, or else its first display name, or "".
func nameOf(concept *fhir.Value) string {
	name := concept.Get("text").Str()
	for _, coding := range concept.Get("coding").List() {
		name = cmp.Or(name, coding.Get("display").Str())
	}
	return name
}

func firstCode(concept *fhir.Value) string { return concept.Get("coding").At(0).Get("code").Str() }

// hasCode reports whether a CodeableConcept has any of the codes.
func hasCode(concept *fhir.Value, codes ...string) bool {
	return slices.ContainsFunc(concept.Get("coding").List(), func(coding *fhir.Value) bool {
		return slices.Contains(codes, strings.ToLower(coding.Get("code").Str()))
	})
}

// join joins the parts that are not empty.
func join(separator string, parts []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return part == "" }), separator)
}
