package results

import (
	"cmp"
	"iter"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
)

// maxListedTests limits the names of tests in a listed report.
const maxListedTests = 64

// firstReport returns a document's first DiagnosticReport, or nil.
func firstReport(bundle *fhir.Value) *fhir.Value {
	return fhir.NewArray(resourcesOf(bundle, reportRule.Type)...).At(0)
}

// reportOf returns the elements that a search shows of a document's first DiagnosticReport.
func reportOf(bundle *fhir.Value) *fhir.Value {
	report := fhir.Object("resourceType", reportRule.Type, "status", "unknown",
		"code", fhir.Object("text", "Laboratory report"))
	first := firstReport(bundle)
	for _, name := range []string{"status", "code", "effectiveDateTime", "effectivePeriod", "issued", "conclusion"} {
		if element := first.Get(name); element != nil {
			report.Set(name, element)
		}
	}
	if tests := testsOf(bundle, first); tests != nil {
		report.Set("result", fhir.NewArray(tests...))
	}
	return report
}

// testsOf returns a Reference that has only a display for each named Observation in a report's result.
func testsOf(bundle, report *fhir.Value) (tests []*fhir.Value) {
	if len(report.Get("result").List()) == 0 {
		return nil
	}
	observations := map[string]*fhir.Value{}
	add := func(reference string, resource *fhir.Value) {
		if reference != "" && observations[reference] == nil && isObservation(resource) {
			observations[reference] = resource
		}
	}
	for _, entry := range bundle.Get("entry").List() {
		add(entry.Get("fullUrl").Str(), entry.Get("resource"))
	}
	for _, resource := range resourcesOf(bundle, "Observation") {
		add("Observation/"+resource.Get("id").Str(), resource)
	}
	for _, resource := range report.Get("contained").List() {
		add("#"+resource.Get("id").Str(), resource)
	}
	for _, reference := range report.Get("result").List() {
		code := observations[reference.Get("reference").Str()].Get("code")
		name := code.Get("text").Str()
		for _, coding := range code.Get("coding").List() {
			name = cmp.Or(name, coding.Get("display").Str())
		}
		if name != "" {
			tests = append(tests, fhir.Object("display", name))
		}
		if len(tests) == maxListedTests {
			break
		}
	}
	return tests
}

func isObservation(resource *fhir.Value) bool {
	return resource.Get("resourceType").Str() == "Observation"
}

// observationsOf returns a document's Observations, including contained ones.
func observationsOf(bundle *fhir.Value) (all []*fhir.Value) {
	for _, entry := range bundle.Get("entry").List() {
		resource := entry.Get("resource")
		for _, candidate := range append([]*fhir.Value{resource}, resource.Get("contained").List()...) {
			if isObservation(candidate) {
				all = append(all, candidate)
			}
		}
	}
	return all
}

// codesOf yields the codings by which a search finds a document, as "system|code": those of its first DiagnosticReport
// and of all its Observations.
func codesOf(bundle *fhir.Value) iter.Seq[string] {
	coded := append([]*fhir.Value{firstReport(bundle)}, observationsOf(bundle)...)
	return func(yield func(string) bool) {
		for _, resource := range coded {
			for _, coding := range resource.Get("code").Get("coding").List() {
				if !yield(coding.Get("system").Str() + "|" + coding.Get("code").Str()) {
					return
				}
			}
		}
	}
}

// matchesCode reports whether one of the codings matches "system|code", "system|" or a code in any system.
func matchesCode(codings iter.Seq[string], token string) bool {
	system, code, hasSystem := params.Token(token)
	for coding := range codings {
		codingSystem, codingCode, _ := params.Token(coding)
		if (!hasSystem || system == codingSystem) && (code == "" || code == codingCode) {
			return true
		}
	}
	return false
}
