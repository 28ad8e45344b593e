package pointers

import "strings"

// snomed is the code system of categories and of most types.
const (
	snomed = "http://snomed.info/sct"
	nicip  = "https://nicip.nhs.uk"
)

// PointerType is a kind of record that a pointer can refer to.
type PointerType struct {
	System, Code, Display string
	// Category is a SNOMED code.
	Category string
}

// Key returns the type as system|code, the form used in permissions and searches.
func (t PointerType) Key() string { return t.System + "|" + t.Code }

// The categories.
const (
	carePlan            = "734163000"
	observations        = "1102421000000108"
	clinicalNote        = "823651000000106"
	diagnosticStudies   = "721981007"
	diagnosticProcedure = "103693007"
	recordHeadings      = "716931000000107"
	recordArtifact      = "419891008"
)

var knownTypes = []PointerType{
	{snomed, "736253002", "Mental health crisis plan", carePlan},
	{snomed, "887701000000100", "Emergency health care plan", carePlan},
	{snomed, "861421000000109", "End of life care coordination summary", carePlan},
	{snomed, "1382601000000107", "ReSPECT (Recommended Summary Plan for Emergency Care and Treatment) form", carePlan},
	{snomed, "325691000000100", "Contingency plan", carePlan},
	{snomed, "736373009", "End of life care plan", carePlan},
	{snomed, "16521000000101", "Lloyd George record folder", carePlan},
	{snomed, "736366004", "Advanced care plan", carePlan},
	{snomed, "735324008", "Treatment escalation plan", carePlan},
	{snomed, "2181441000000107", "Personalised Care and Support Plan", carePlan},
	{snomed, "1363501000000100", "Royal College of Physicians NEWS2 (National Early Warning Score 2) chart", observations},
	{snomed, "824321000000109", "Summary record", clinicalNote},
	{nicip, "MAULR", "MRA Upper Limb Rt", diagnosticStudies},
	{nicip, "MAXIB", "MRI Axilla Both", diagnosticProcedure},
	{snomed, "3457005", "Patient referral", recordArtifact},
	{snomed, "749001000000101", "Appointment", recordArtifact},
	{snomed, "887181000000106", "Clinical summary", recordHeadings},
}

// knownType returns the type with the given system|code, or the zero type.
func knownType(key string) PointerType {
	system, code, _ := strings.Cut(key, "|")
	for _, t := range knownTypes {
		if t.System == system && t.Code == code {
			return t
		}
	}
	return PointerType{}
}

// KnownTypes lists every type as system|code.
func KnownTypes() []string {
	keys := make([]string, len(knownTypes))
	for i, t := range knownTypes {
		keys[i] = t.Key()
	}
	return keys
}

// categoryDisplay returns the display text of a category, or "" if the code is unknown.
func categoryDisplay(code string) string {
	switch code {
	case carePlan:
		return "Care plan"
	case observations:
		return "Observations"
	case clinicalNote:
		return "Clinical note"
	case diagnosticStudies:
		return "Diagnostic studies report"
	case diagnosticProcedure:
		return "Diagnostic procedure"
	case recordHeadings:
		return "Record headings"
	case recordArtifact:
		return "Record artifact"
	}
	return ""
}
