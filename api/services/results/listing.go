package results

import (
	"cmp"
	"iter"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
)

// maxListedTests limits the names of tests in a listed report.
const maxListedTests = 64

// firstReport returns a document's first DiagnosticReport, or nil.
func firstReport(bundle *fhir.Value) *fhir.Value {
	return fhir.NewArray(resourcesOf(bundle, reportRule.Type)...).At(0)
}

// otherReportURL identifies the extension by which a listed report refers to another report of its document.
const otherReportURL = "urn:vertebra:other-report"

// reportOf returns what a search shows of a document: its first DiagnosticReport, which contains the others.
func reportOf(bundle *fhir.Value) *fhir.Value {
	resources, sources := indexResources(bundle), resourcesOf(bundle, reportRule.Type)
	isError := fhir.NewArray(resourcesOf(bundle, "Composition")...).At(0).Get("status").Str() == "entered-in-error"
	var reports, links []*fhir.Value
	for i, flag := range worstFlags(bundle, resources) {
		report := listedReport(resources, fhir.NewArray(sources...).At(i))
		if isError {
			report.Set("status", fhir.NewString("entered-in-error"))
		}
		if extensions := flagExtensions(flag); extensions != nil {
			report.Set("extension", fhir.NewArray(extensions...))
		}
		if i > 0 {
			id := "report-" + strconv.Itoa(i+1)
			report.Set("id", fhir.NewString(id))
			links = append(links, fhir.Object("url", otherReportURL, "valueReference", fhir.Object("reference", "#"+id)))
		}
		reports = append(reports, report)
	}
	first := reports[0]
	if links != nil {
		first.Set("contained", fhir.NewArray(reports[1:]...))
		first.Set("extension", fhir.NewArray(append(links, first.Get("extension").List()...)...))
	}
	return first
}

// resourceIndex maps the references by which a document can name its resources to those resources.
type resourceIndex map[string]*fhir.Value

func indexResources(bundle *fhir.Value) resourceIndex {
	index := resourceIndex{}
	for _, entry := range bundle.Get("entry").List() {
		resource := entry.Get("resource")
		relative := resource.Get("resourceType").Str() + "/" + resource.Get("id").Str()
		for _, reference := range []string{entry.Get("fullUrl").Str(), relative} {
			index[reference] = cmp.Or(index[reference], resource)
		}
	}
	delete(index, "")
	return index
}

// resolver returns a function that finds the target of a Reference in a report, or nil.
func (index resourceIndex) resolver(report *fhir.Value) func(*fhir.Value) *fhir.Value {
	contained := resourceIndex{}
	for _, resource := range report.Get("contained").List() {
		contained["#"+resource.Get("id").Str()] = resource
	}
	return func(reference *fhir.Value) *fhir.Value {
		name := reference.Get("reference").Str()
		return cmp.Or(index[name], contained[name])
	}
}

// listedReport returns the elements that a search shows of a DiagnosticReport, which may be nil.
func listedReport(resources resourceIndex, source *fhir.Value) *fhir.Value {
	report := fhir.Object("resourceType", reportRule.Type, "status", "unknown",
		"code", fhir.Object("text", "Laboratory report"))
	for _, name := range []string{
		"status", "code", "effectiveDateTime", "effectivePeriod", "issued", "conclusion", "conclusionCode",
	} {
		if element := source.Get(name); element != nil {
			report.Set(name, element)
		}
	}
	resolve := resources.resolver(source)
	if report.Get("effectiveDateTime") == nil && report.Get("effectivePeriod") == nil {
		collection := resolve(source.Get("specimen").At(0)).Get("collection")
		if taken := cmp.Or(collection.Get("collectedDateTime"), collection.Get("collectedPeriod").Get("start")); taken != nil {
			report.Set("effectiveDateTime", taken)
		}
	}
	if tests := testsOf(resolve, source); tests != nil {
		report.Set("result", fhir.NewArray(tests...))
	}
	return report
}

// testsOf returns a Reference that has only a display for each named Observation in a report's result.
func testsOf(resolve func(*fhir.Value) *fhir.Value, report *fhir.Value) (tests []*fhir.Value) {
	for _, reference := range report.Get("result").List() {
		test := resolve(reference)
		if !isObservation(test) {
			continue
		}
		code := test.Get("code")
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

// codesOf yields the codings by which a search finds a document, as "system|code": those of its DiagnosticReports and
// Observations.
func codesOf(bundle *fhir.Value) iter.Seq[string] {
	coded := append(resourcesOf(bundle, reportRule.Type), observationsOf(bundle)...)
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
