package validate

import (
	"maps"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// WarningHeader is the response header that lists the rules that an accepted write broke. Its value is a dictionary as
// in RFC 8941, with the first field that broke each rule.
const WarningHeader = "Vertebra-Validation-Warning"

// NotStored returns the member of [WarningHeader] for a request that succeeds although its record is not stored. The
// reason is a few words of ASCII.
func NotStored(reason string) string { return `not-stored="` + reason + `"` }

// Add appends a fault, unless the list has it already or has [MaxFaults] of its rule. Limiting each rule by itself
// keeps many faults of one rule from hiding another.
func (faults *Faults) Add(fault Fault) {
	same := 0
	for _, f := range *faults {
		if f.Rule == fault.Rule {
			same++
		}
	}
	if same < MaxFaults && !slices.Contains(*faults, fault) {
		*faults = append(*faults, fault)
	}
}

// Of returns the first [MaxFaults] faults of the given rules, or nil.
func (faults Faults) Of(rules RuleSet) (selected Faults) {
	for _, f := range faults {
		if rules.Has(f.Rule) && len(selected) < MaxFaults {
			selected = append(selected, f)
		}
	}
	return selected
}

// Warn returns the response with the faults added to its [WarningHeader].
func (faults Faults) Warn(resp fhir.Response) fhir.Response {
	var members []string
	var named RuleSet
	for _, f := range faults {
		if !named.Has(f.Rule) {
			named = named.With(f.Rule)
			members = append(members, f.Rule.String()+`="`+f.Path+`"`)
		}
	}
	return Warn(resp, strings.Join(members, ", "))
}

// Warn returns the response with members added to the start of its [WarningHeader]. It does nothing if members is
// empty.
func Warn(resp fhir.Response, members string) fhir.Response {
	if members == "" {
		return resp
	}
	if earlier := resp.Header[WarningHeader]; earlier != "" {
		members += ", " + earlier
	}
	header := make(map[string]string, len(resp.Header)+1)
	maps.Copy(header, resp.Header)
	header[WarningHeader] = members
	resp.Header = header
	return resp
}
