package results

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/clinical"
)

// worstFlagURL identifies the extension that names a listed report's most worrying test.
const worstFlagURL = "urn:vertebra:worst-flag"

// flagFinder finds the worst flags in one document. It judges each Observation once, even if groups contain each other.
type flagFinder map[*fhir.Value]clinical.Flag

// worstFlags returns the worst flag of each of a document's reports, or of its only listed one if it has none. A test
// that belongs to no report counts towards the first.
func worstFlags(bundle *fhir.Value, resources resourceIndex) []clinical.Flag {
	reports, judged := resourcesOf(bundle, reportRule.Type), flagFinder{}
	flags := make([]clinical.Flag, max(len(reports), 1))
	for i, report := range reports {
		flags[i] = judged.among(report.Get("result"), resources.resolver(report))
	}
	for _, test := range observationsOf(bundle) {
		if _, belongs := judged[test]; !belongs {
			flags[0] = worse(flags[0], judged.of(test, func(*fhir.Value) *fhir.Value { return nil }))
		}
	}
	return flags
}

// among returns the worst flag of the Observations that a list refers to.
func (f flagFinder) among(references *fhir.Value, resolve func(*fhir.Value) *fhir.Value) (worst clinical.Flag) {
	for _, reference := range references.List() {
		if test := resolve(reference); isObservation(test) {
			worst = worse(worst, f.of(test, resolve))
		}
	}
	return worst
}

// of returns the worst flag of an Observation, its components and its members, with the name of that test.
func (f flagFinder) of(test *fhir.Value, resolve func(*fhir.Value) *fhir.Value) (worst clinical.Flag) {
	if known, judged := f[test]; judged {
		return known
	}
	f[test] = worst
	if status := test.Get("status").Str(); status != "entered-in-error" && status != "cancelled" {
		for _, part := range append([]*fhir.Value{test}, test.Get("component").List()...) {
			if flag := clinical.FlagOf(part); flag.Concern != clinical.NoConcern {
				flag.Text = fhir.Truncate(clinical.Describe(part.Get("code"))) + ": " + fhir.Truncate(flag.Text)
				worst = worse(worst, flag)
			}
		}
	}
	f[test] = worse(worst, f.among(test.Get("hasMember"), resolve))
	return f[test]
}

// maxFlagBytes is the length from which a flag names no further critical test, and ends in moreFlags.
const maxFlagBytes, moreFlags = 300, "; and more"

// worse returns the flag of more concern. Of two equal ones it returns the first, unless they are critical: then it names
// both.
func worse(a, b clinical.Flag) clinical.Flag {
	switch {
	case b.Concern > a.Concern:
		return b
	case b.Concern != clinical.Critical || strings.Contains(a.Text, b.Text):
	case len(a.Text) < maxFlagBytes:
		a.Text += "; " + b.Text
	case !strings.HasSuffix(a.Text, moreFlags):
		a.Text += moreFlags
	}
	return a
}

// flagExtensions returns the extension for a report's worst flag, or none if no test is of concern.
func flagExtensions(flag clinical.Flag) []*fhir.Value {
	if flag.Concern == clinical.NoConcern {
		return nil
	}
	code := "A"
	if flag.Concern == clinical.Critical {
		code = "AA"
	}
	coding := fhir.Object("system", "http://terminology.hl7.org/CodeSystem/v3-ObservationInterpretation", "code", code)
	concept := fhir.Object("coding", fhir.Array(coding), "text", flag.Text)
	return []*fhir.Value{fhir.Object("url", worstFlagURL, "valueCodeableConcept", concept)}
}
