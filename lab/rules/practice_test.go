package rules

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// practiceRule makes services use people.CurrentPractice, because a registration that has ended stays in the Patient.
// The services that write Patients are exempt, and a few files name the element only to copy, set or drop it.
// The FHIRPath by which a client names the element is allowed, because it matches nothing as a JSON path.
func practiceRule(t *tree) (violations []string) {
	const fhirPath = `"Patient.generalPractitioner"`
	copiers := []string{
		"api/services/bulk/visibility.go", "api/services/events/bundle.go", "api/services/events/bundle_birth.go",
		"api/services/patientrecord/summary.go", "api/services/proxies/person.go",
	}
	for _, s := range t.code() {
		if !isService(s.dir) || within(s.dir, "api/services/demographics", "api/services/identity") {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			literal, ok := n.(*ast.BasicLit)
			if ok && strings.Contains(literal.Value, "generalPractitioner") && literal.Value != fhirPath &&
				(literal.Value != `"generalPractitioner"` || !slices.Contains(copiers, s.name)) {
				violations = append(violations, t.at(n)+" reads the practice itself: use people.CurrentPractice")
			}
			return true
		})
	}
	return violations
}

func TestServicesUseTheCurrentPractice(t *testing.T) {
	with := func(file, path string) map[string]string {
		return map[string]string{"api/services/" + file: "package p\n\nvar _ = get(\"" + path + "\")\n"}
	}
	checkRule(t, practiceRule, []ruleCase{
		{"demographics", with("demographics/a.go", "generalPractitioner.0"), ""},
		{"a copy", with("events/bundle.go", "generalPractitioner"), ""},
		{"a FHIRPath", with("a/a.go", "Patient.generalPractitioner"), ""},
		{"a path beside a copy", with("events/bundle.go", "generalPractitioner.0"), "use people.CurrentPractice"},
		{"another service", with("a/a.go", "generalPractitioner"), "use people.CurrentPractice"},
	})
}
