package clinical

import (
	"strings"
	"testing"

	"vertebra/api/fhir"
)

func TestKindsOfSections(t *testing.T) {
	// A path lists nested sections. Each has a title, and may have a code after "#".
	for want, paths := range map[Kinds][]string{
		AllergiesSection: {
			"Drug sensitivities", "Sensitivities", "ADRs", "Food intolerance", "Alerts#48765-2", "Allergies > Medication",
			"Allergies to current medication", "Problems > Allergies", "Allergy tests#ResultsHeader",
		},
		AllergiesSection | ProblemsSection: {
			"Problems and allergies#ProblemsHeader", "Allergies & problems", "Problems and allergies > Drugs",
		},
		AllergiesSection | RepeatMedsSection: {"Medication and allergies#RepeatMedsHeader"},
		ProblemsSection:                      {"Problems and allergies > Problems", "Problems > Medication"},
		DiscontinuedSection:                  {"Medication > Stopped medicines", "Discontinued acute and repeat medication"},
		OtherSection:                         {"Sleep problems#LifestyleHeader", "Lifestyle#LifestyleHeader > Diet"},
		OtherSection | resultsSection:        {"Sensitivities#ResultsHeader", "Tests#ResultsHeader > Sensitivities"},
		0: {
			"", "Warnings for prescribers", "Culture and sensitivities", "Microbiology > Sensitivities", "Alerts#AlertsHeader",
			"Risks#RisksToPatientHeader", "Adverse childhood experiences",
		},
	} {
		for _, path := range paths {
			var c classification
			for name := range strings.SplitSeq(path, " > ") {
				title, code, _ := strings.Cut(name, "#")
				c = classify(fhir.Object("title", title, "code", fhir.Object("coding", fhir.Array(fhir.Object("code", code)))), c)
			}
			if c.kinds != want {
				t.Errorf("%q: got %b, want %b", path, c.kinds, want)
			}
		}
	}
}
