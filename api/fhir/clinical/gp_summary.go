package clinical

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// The notices with which a view says that a GP summary is incomplete.
const (
	WithheldByPractice = "Some entries of the GP summary were withheld by the practice."
	AwaitsReview       = "Text of the GP summary is withheld until it has been reviewed."
	Damaged            = "There may be more: this part of the summary is damaged"
)

// GPSummary is the content of a GP summary.
type GPSummary struct {
	Date string
	// Sections has each section, followed by its subsections.
	Sections []Section
	// Allergies are its AllergyIntolerance resources, except those that are refuted or were entered in error.
	Allergies []Allergy
	// Withheld is set if the practice says that it withheld entries.
	Withheld bool
	// Unreviewed has the kinds of the sections whose text was withheld when the patient received a new identity. Any
	// other such text counts as OtherSection.
	Unreviewed Kinds
}

// Section is a section of a GP summary, without its subsections.
type Section struct {
	Narrative
	Title string
	Kinds Kinds
	// NamesMedicines is set if the title mentions medicines, whatever the section's kinds.
	NamesMedicines bool
	// Within is the title of the section whose kinds a subsection shares. IsParent is set if a section has subsections.
	Within   string
	IsParent bool
	// name is never empty.
	name string
	div  *fhir.Value
}

// ReadGPSummary reads the Bundle of a GP summary.
func ReadGPSummary(bundle *fhir.Value) *GPSummary {
	g := &GPSummary{}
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
	g.readText(resource, 0)
	g.addSections(resource, classification{}, "Without a title")
	for _, contained := range resource.Get("contained").List() {
		g.addResource(contained)
	}
}

// addSections adds the sections of a Composition, or of a section with a classification and a name.
func (g *GPSummary) addSections(parent *fhir.Value, of classification, parentName string) {
	for _, section := range parent.Get("section").List() {
		title, c := section.Get("title").Str(), classify(section, of)
		within := ""
		if c.kinds.Has(SummarisedSections) && c.kinds == of.kinds {
			within = fhir.Truncate(parent.Get("title").Str())
		}
		name := cmp.Or(tidy(title), nameOf(section.Get("code")), firstCode(section.Get("code")), parentName)
		g.Sections = append(g.Sections, Section{
			Narrative: g.readText(section, c.kinds), Title: title, Kinds: c.kinds,
			NamesMedicines: medicineTitle.MatchString(title), Within: within, IsParent: section.Get("section").At(0) != nil,
			name: fhir.Truncate(name), div: section.Get("text").Get("div"),
		})
		g.addSections(section, c, name)
	}
}

// readText reads the narrative of a resource or section, and records its notices.
func (g *GPSummary) readText(section *fhir.Value, kinds Kinds) Narrative {
	read := ReadNarrative(section.Get("text").Get("div").Str())
	g.Withheld = g.Withheld || read.withheld
	if read.dropNotices() {
		g.Unreviewed |= cmp.Or(kinds, OtherSection)
	}
	if !kinds.Has(SummarisedSections) && fhir.IsReviewNotice(section.Get("title").Str()) { // it could be any section
		g.Unreviewed |= SummarisedSections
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

// Under returns the text of all sections of a kind, without blocks.
func (g *GPSummary) Under(kind Kinds) (all Narrative) {
	for _, section := range g.Sections {
		if section.Kinds.Has(kind) {
			all.lines, all.Struck = append(all.lines, section.lines...), all.Struck || section.Struck
			all.Damaged = all.Damaged || section.Damaged
		}
	}
	return all
}

// NotSummarised returns the names of the sections with text that a patient summary does not include.
func (g *GPSummary) NotSummarised() []string {
	return g.names(func(s Section) bool { return !s.Kinds.Has(SummarisedSections) && s.hasText() })
}

// Unrecognised returns the names of the sections that say something, and that no view understands. They may hold
// allergies, so a view must point to them wherever it lists those.
func (g *GPSummary) Unrecognised() []string {
	return g.names(func(s Section) bool { return s.Kinds == 0 && (!s.SaysNothing() && !s.isTitlePage() || s.Damaged) })
}

// titlePageLine matches the lines that begin every summary: its disclaimer, time, author and practice's address.
var titlePageLine = regexp.MustCompile(`(?i)^(general practice summary$|summary (created|sent)\b|created by\b|` +
	`this summary\b|sourced from\b)|\b[a-z]{1,2}\d[a-z\d]? ?\d[a-z]{2}$`)

// isTitlePage reports whether a section is the standard heading of a summary, and has nothing else.
func (s Section) isTitlePage() bool {
	isOther := func(l line) bool { return !titlePageLine.MatchString(l.text) || allergyTitle.MatchString(l.text) }
	return strings.EqualFold(s.name, "General Practice Summary") && !slices.ContainsFunc(s.lines, isOther)
}

// names returns the distinct names of some sections.
func (g *GPSummary) names(include func(Section) bool) (names []string) {
	listed := map[string]bool{}
	for _, section := range g.Sections {
		if include(section) && !listed[section.name] {
			names, listed[section.name] = append(names, section.name), true
		}
	}
	return names
}

func (s Section) hasText() bool { return len(s.lines) > 0 || s.Damaged }
