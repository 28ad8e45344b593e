package bulk

import (
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
)

// statusCodes are the FHIR R4 codes of the status filters of submitted types. A filter with any other code is
// rejected: it would match nothing, and a misspelt member-exclude would then exclude nobody.
var statusCodes = struct{ encounter, procedure, observation, verification, clinical []string }{
	encounter:    strings.Fields("planned arrived triaged in-progress onleave finished cancelled entered-in-error unknown"),
	procedure:    strings.Fields("preparation in-progress not-done on-hold stopped completed entered-in-error unknown"),
	observation:  strings.Fields("registered preliminary final amended corrected cancelled entered-in-error unknown"),
	verification: strings.Fields("unconfirmed provisional differential confirmed refuted entered-in-error"),
	clinical:     strings.Fields("active recurrence relapse inactive remission resolved"),
}

// codeOf returns the code of a filter value, which may follow its system, in lower case.
func codeOf(value string) string {
	return strings.ToLower(strings.TrimSpace(value[strings.LastIndexByte(value, '|')+1:]))
}

// hasCode reports whether a field that is a code or a CodeableConcept has a matching code. It ignores letter case and
// surrounding spaces, because earlier releases stored submissions without checking their codes.
func hasCode(resource []byte, field string, match func(code string) bool) bool {
	v := gjson.GetBytes(resource, field)
	if v.IsObject() {
		v = v.Get("coding.#.code")
	}
	return anyItem(v, func(code gjson.Result) bool { return match(strings.ToLower(strings.TrimSpace(code.Str))) })
}

// oneOf compares a field's code. If known codes are given, any other value is malformed.
func oneOf(field string, known ...string) parameter {
	return func(value string) predicate {
		asked := codeOf(value)
		if known != nil && !slices.Contains(known, asked) {
			return nil
		}
		return func(r service.Resource, _ time.Time) bool {
			return hasCode(r.Body, field, func(code string) bool { return code == asked })
		}
	}
}

// countsInGroup reports whether a resource satisfies a group's filter. A resource that records that something did not
// happen counts only if the filter names its status: a mammogram that was not done must not exclude a woman from
// screening.
func (f filter) countsInGroup(r service.Resource, now time.Time) bool {
	unnamedNegative := func(code string) bool {
		switch code {
		case "not-done", "cancelled", "entered-in-error", "refuted":
			return !slices.Contains(f.statuses, code)
		}
		return false
	}
	return f.fits(r, now) && (r.Type == "Patient" ||
		!hasCode(r.Body, "status", unnamedNegative) && !hasCode(r.Body, "verificationStatus", unnamedNegative))
}
