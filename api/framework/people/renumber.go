package people

import (
	"bytes"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// WithSurvivingNumber returns a resource in which every reference to, and identifier of, one of a person's merged
// numbers has the surviving number. numbers starts with the surviving one.
func WithSurvivingNumber(resource []byte, numbers []fhir.Number) []byte {
	surviving, merged := string(numbers[0]), numbers[1:]
	if !slices.ContainsFunc(merged, func(n fhir.Number) bool { return bytes.Contains(resource, []byte(n)) }) {
		return resource
	}
	root, err := fhir.ParseJSON(resource)
	if err != nil { // it was parsed before it was stored
		return resource
	}
	var visit func(v *fhir.Value)
	visit = func(v *fhir.Value) {
		if base, id, ok := strings.Cut(v.Get("reference").Str(), "Patient/"); ok {
			if id, _, _ = strings.Cut(id, "/_history/"); slices.Contains(merged, fhir.Number(id)) {
				v.Set("reference", fhir.NewString(base+"Patient/"+surviving))
			}
		}
		isNumber := strings.EqualFold(v.Get("system").Str(), NumberSystem)
		if isNumber && slices.Contains(merged, fhir.Number(v.Get("value").Str())) {
			v.Set("value", fhir.NewString(surviving))
		}
		for _, item := range v.Items {
			visit(item)
		}
		for _, p := range v.Properties {
			visit(p.Value)
		}
	}
	visit(root)
	return root.JSON()
}
