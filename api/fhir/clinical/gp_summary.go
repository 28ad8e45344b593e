package clinical

import (
	"regexp"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// The notices with which a view says that a GP summary is incomplete.
const (
	WithheldByPractice = "Some entries of the GP summary were withheld by the practice."
	AwaitsReview       = "Text of the GP summary is withheld until it has been reviewed."
)

// The codes of the sections of a GP summary.
const (
	AllergiesSection    = "AllergiesHeader"
	RepeatMedsSection   = "RepeatMedsHeader"
	AcuteMedsSection    = "AcuteMedsHeader"
	DiscontinuedSection = "DiscRepeatMedsHeader"
	ProblemsSection     = "ProblemsHeader"
	DiagnosesSection    = "DiagnosesHeader"
)

// gpSections has the titles by which a section without one of these codes is recognised. The first match counts.
var gpSections = []struct {
	code  string
	title *regexp.Regexp
}{
	{AllergiesSection, regexp.MustCompile(`(?i)allerg|adverse (drug )?reaction`)},
	{DiscontinuedSection, regexp.MustCompile(`(?i)\b(discontinued|stopped|past|previous)\b.*\b` +
		`(medic(ation|ine)|meds|repeats)|\b(medic(ation|ine)s?|meds)\W+(discontinued|stopped)`)},
	{AcuteMedsSection, regexp.MustCompile(`(?i)\bacute (medic(ation|ine)|meds|prescription)`)},
	{RepeatMedsSection, regexp.MustCompile(`(?i)\b(repeat|current|regular) (medic(ation|ine)|meds|prescription)|` +
		`^\s*medic(ation|ine)s?\s*$`)},
	{ProblemsSection, regexp.MustCompile(`(?i)problem`)},
	{DiagnosesSection, regexp.MustCompile(`(?i)diagnos[ei]s`)},
}

// GPSummary is the content of a GP summary.
type GPSummary struct {
	Date string
	// Sections has each section, followed by its subsections.
	Sections []Section
	// Allergies are its AllergyIntolerance resources, except those that are refuted or were entered in error.
	Allergies []Allergy
	// Withheld is set if the practice says that it withheld entries.
	Withheld bool
	// Unreviewed has the codes of the sections whose text was withheld when the patient received a new identity. It has
	// "" for any other text.
	Unreviewed map[string]bool
}

// Section is a section of a GP summary, without its subsections.
type Section struct {
	Narrative
	// Code is the code under which the section is read, or "".
	Title, Code string
	// HasAllergies is also set for a section of another kind whose name mentions them, such as "Problems and allergies".
	HasAllergies bool
	// Within is the title of the section whose code a subsection shares. IsParent is set if a section has subsections.
	Within   string
	IsParent bool
	div      *fhir.Value
}

var mentionsAllergies = regexp.MustCompile(`(?i)allerg|adverse`)

// ReadGPSummary reads the Bundle of a GP summary.
func ReadGPSummary(bundle *fhir.Value) *GPSummary {
	g := &GPSummary{Unreviewed: map[string]bool{}}
	for _, entry := range bundle.Get("entry").List() {
		g.addResource(entry.Get("resource"))
	}
	return g
}

func (g *GPSummary) addResource(resource *fhir.Value) {
	switch resource.Get("resourceType").Str() {
	case "Composition":
		g.Date = resource.Get("date").Str()
	case "AllergyIntolerance":
		if !hasCode(resource.Get("verificationStatus"), "refuted", "entered-in-error") {
			g.Allergies = append(g.Allergies, readAllergy(resource))
		}
	}
	g.readText(resource, "")
	g.addSections(resource, "")
	for _, contained := range resource.Get("contained").List() {
		g.addResource(contained)
	}
}

// addSections adds the sections of a Composition, or of a section that is read under parentCode.
func (g *GPSummary) addSections(parent *fhir.Value, parentCode string) {
	for _, section := range parent.Get("section").List() {
		title, code := section.Get("title").Str(), sectionCode(section, parentCode)
		within := ""
		if code != "" && code == parentCode {
			within = fhir.Truncate(parent.Get("title").Str())
		}
		g.Sections = append(g.Sections, Section{
			Within: within, IsParent: section.Get("section").At(0) != nil,
			Narrative: g.readText(section, code), Title: title, Code: code, div: section.Get("text").Get("div"),
			HasAllergies: code == AllergiesSection || mentionsAllergies.MatchString(title+Describe(section.Get("code"))),
		})
		g.addSections(section, code)
	}
}

// readText reads the narrative of a resource or section, and records its notices.
func (g *GPSummary) readText(section *fhir.Value, code string) Narrative {
	read := ReadNarrative(section.Get("text").Get("div").Str())
	g.Withheld = g.Withheld || read.withheld
	if read.dropNotices() {
		g.Unreviewed[code] = true
	}
	if code == "" && fhir.IsReviewNotice(section.Get("title").Str()) { // it could be any section
		for _, known := range gpSections {
			g.Unreviewed[known.code] = true
		}
	}
	return read
}

// dropNotices removes the lines that stand in for text that awaits review, and reports whether there were any. The
// blocks keep them.
func (n *Narrative) dropNotices() bool {
	all := len(n.lines)
	n.lines = slices.DeleteFunc(slices.Clone(n.lines), func(l line) bool { return fhir.IsReviewNotice(l.text) })
	return len(n.lines) < all
}

// Under returns the text of all sections that are read under a code, without blocks.
func (g *GPSummary) Under(code string) (all Narrative) {
	for _, section := range g.Sections {
		if section.Code == code {
			all.lines, all.Struck = append(all.lines, section.lines...), all.Struck || section.Struck
		}
	}
	return all
}

// sectionCode returns the code under which a section is read. The code is optional in a GP summary, so a section that
// has none of the national ones is recognised by its title. A subsection belongs to its parent, unless it has a code of
// its own or lists discontinued medicines.
func sectionCode(section *fhir.Value, parent string) string {
	national := false
	for _, coding := range section.Get("code").Get("coding").List() {
		code := coding.Get("code").Str()
		for _, known := range gpSections {
			if strings.EqualFold(code, known.code) {
				return known.code
			}
		}
		national = national || strings.HasSuffix(code, "Header")
	}
	for _, known := range gpSections {
		name := section.Get("title").Str()
		if known.code == AllergiesSection {
			name += " " + nameOf(section.Get("code"))
		}
		if national || !known.title.MatchString(name) {
			continue
		}
		endsMedicines := known.code == DiscontinuedSection && (parent == RepeatMedsSection || parent == AcuteMedsSection)
		if parent == "" || endsMedicines || known.code == AllergiesSection {
			return known.code
		}
	}
	return parent
}
