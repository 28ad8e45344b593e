package demographics

import (
	"slices"
	"strings"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// tooManyValues returns the error for a list that has more than limit items.
func tooManyValues(list *fhir.Value, path string, limit int) error {
	issue := issues.TooManyValues(pythonValue(list), path)
	if limit == 1 {
		return issue.WithLimit(limit, "value")
	}
	return issue.WithLimit(limit, "values")
}

// invalidField returns the error for the invalid value of a field. The national text gives no reason, so if the value
// is too large, the detail names the limit.
func invalidField(v *fhir.Value, path string) error {
	field := path[strings.LastIndexByte(path, '/')+1:]
	issue := issues.InvalidValue(valueText(v), path)
	if v == nil {
		return issue
	}
	limit := maxCharacters(field)
	isTooLong := func(text *fhir.Value) bool { return isString(text) && utf8.RuneCountInString(text.Text) > limit }
	switch {
	case isTooLong(v), slices.ContainsFunc(v.Items, isTooLong):
		return issue.WithLimit(limit, "characters")
	case len(v.Items) > maxListItems && field == "given":
		return issue.WithLimit(maxGivenNames, "values")
	case len(v.Items) > maxListItems && field == "line":
		return issue.WithLimit(maxLines, "values")
	case len(v.Items) > maxListItems:
		return issue.WithLimit(maxListItems, "values")
	case len(v.JSON()) > maxMemberBytes:
		return issue.WithLimit(maxMemberBytes, "bytes")
	}
	return issue
}

// maxCharacters returns the limit on each text in a field.
func maxCharacters(field string) int {
	switch field {
	case "family", "given", "prefix", "suffix":
		return maxNameCharacters
	case "postalCode":
		return maxPostcode
	case "PreferredContactTimes":
		return maxContactTimesCharacters
	}
	return maxTextCharacters
}
