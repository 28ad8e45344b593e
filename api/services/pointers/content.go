package pointers

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
)

// contentRules apply to a pointer after the service's own checks. A pointer's id has a form of its own; see ParseID.
var contentRules = validate.Rules{Release: schema.R4, AnyID: true}

// checkContent validates the DocumentReference that a client sent, and returns one issue for each fault. It ignores
// faults in the top-level fields that are listed in except.
//
// Fields that FHIR does not define are dropped first. The shaper has already done that in the stored copy, except in
// contained resources, which both copies share.
func checkContent(sent *fhir.Value, except []string) error {
	validate.DropUnknown(schema.R4, sent)
	var issues []*fhir.Issue
	faults := contentRules.Check(sent)
	for _, fault := range faults {
		fault.Path = strings.TrimPrefix(fault.Path, "DocumentReference.")
		if field := fault.Path[:strings.IndexAny(fault.Path+".", ".[")]; !slices.Contains(except, field) {
			issues = append(issues, newIssue(400, "value", CodeInvalidResource, fault.String(), fault.Path))
		}
	}
	if issues == nil {
		return nil
	}
	issues[0] = faults.Attach(issues[0])
	return &RequestError{Issues: issues}
}

// checkedLater returns the fields of a new pointer that a later check is certain to reject with an error of its own.
func checkedLater(document *fhir.Value) []string {
	if slices.ContainsFunc(document.Get("relatesTo").List(), func(related *fhir.Value) bool { return targetOf(related) == "" }) {
		return []string{"relatesTo"}
	}
	return nil
}

// prune removes the empty objects that dropping unknown fields has left in v, and reports whether it emptied v.
func prune(v *fhir.Value) (emptied bool) {
	hadItems := len(v.Items) > 0
	v.Items = slices.DeleteFunc(v.Items, prune)
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool { return prune(p.Value) })
	return v.Kind == fhir.KindObject && len(v.Properties) == 0 || hadItems && len(v.Items) == 0
}
