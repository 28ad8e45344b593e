package patientrecord

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
)

const (
	// gpSummaryType is the resource type of a GP summary.
	gpSummaryType = "Bundle"
	// quoted attributes a text to its author. The summary itself makes no claim about allergies or problems.
	quoted             = "From the GP summary: "
	withheldByPractice = "Some entries of the GP summary were withheld by the practice."
	struckByPractice   = "Text that the practice struck out is left out."
	awaitsReview       = "Text of the GP summary is withheld until it has been reviewed."
)

// The codes of the sections of a GP summary.
const (
	allergiesCode    = "AllergiesHeader"
	repeatMedsCode   = "RepeatMedsHeader"
	acuteMedsCode    = "AcuteMedsHeader"
	discontinuedCode = "DiscRepeatMedsHeader"
	problemsCode     = "ProblemsHeader"
	diagnosesCode    = "DiagnosesHeader"
)

// gpSections has the titles by which a section without one of these codes is recognised. The first match counts.
var gpSections = []struct {
	code  string
	title *regexp.Regexp
}{
	{allergiesCode, regexp.MustCompile(`(?i)allerg|adverse (drug )?reaction`)},
	{discontinuedCode, regexp.MustCompile(`(?i)\b(discontinued|stopped|past|previous)\b.*\b` +
		`(medic(ation|ine)|meds|repeats)|\b(medic(ation|ine)s?|meds)\W+(discontinued|stopped)`)},
	{acuteMedsCode, regexp.MustCompile(`(?i)\bacute (medic(ation|ine)|meds|prescription)`)},
	{repeatMedsCode, regexp.MustCompile(`(?i)\b(repeat|current|regular) (medic(ation|ine)|meds|prescription)|` +
		`^\s*medic(ation|ine)s?\s*$`)},
	{problemsCode, regexp.MustCompile(`(?i)problem`)},
	{diagnosesCode, regexp.MustCompile(`(?i)diagnos[ei]s`)},
}

// gpSummary is what the patient summary takes from a GP summary.
type gpSummary struct {
	date string
	// sections has the text of the sections by code, including their subsections.
	sections map[string]plainText
	// allergies are its coded AllergyIntolerance resources.
	allergies []*fhir.Value
	// withheld is set if the practice says that it withheld entries.
	withheld bool
	// unreviewed has the codes of the sections whose text was withheld when the patient received a new identity. It has
	// "" for text that no section of the patient summary takes.
	unreviewed map[string]bool
}

func readGPSummary(bundle *fhir.Value) *gpSummary {
	g := &gpSummary{sections: map[string]plainText{}, unreviewed: map[string]bool{}}
	for _, entry := range bundle.Get("entry").List() {
		g.addResource(entry.Get("resource"))
	}
	return g
}

func (g *gpSummary) addResource(resource *fhir.Value) {
	switch resource.Get("resourceType").Str() {
	case "Composition":
		g.date = resource.Get("date").Str()
	case "AllergyIntolerance":
		g.allergies = append(g.allergies, resource)
	}
	g.addSection(resource, "")
	for _, contained := range resource.Get("contained").List() {
		g.addResource(contained)
	}
}

// addSection adds the narrative of a section under a code, which is "" for a section that gives no entry.
func (g *gpSummary) addSection(section *fhir.Value, code string) {
	read := readNarrative(section.Get("text").Get("div").Str())
	g.withheld = g.withheld || read.withheld
	if read.dropNotices() {
		g.unreviewed[code] = true
	}
	if code == "" && carry.IsNotice(section.Get("title").Str()) { // it could be any section
		for _, known := range gpSections {
			g.unreviewed[known.code] = true
		}
	}
	all := g.sections[code]
	if code != "" {
		g.sections[code] = plainText{lines: append(all.lines, read.lines...), struck: all.struck || read.struck}
	}
	for _, inner := range section.Get("section").List() {
		g.addSection(inner, sectionCode(inner, code))
	}
}

// dropNotices removes the lines that stand in for text that awaits review, and reports whether there were any.
func (t *plainText) dropNotices() bool {
	all := len(t.lines)
	t.lines = slices.DeleteFunc(t.lines, func(l line) bool { return carry.IsNotice(l.text) })
	return len(t.lines) < all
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
		if national || !known.title.MatchString(section.Get("title").Str()) {
			continue
		}
		endsMedicines := known.code == discontinuedCode && (parent == repeatMedsCode || parent == acuteMedsCode)
		if parent == "" || endsMedicines || known.code == allergiesCode {
			return known.code
		}
	}
	return parent
}

// gpSource returns the source for a section that items builds from GP summaries. The section repeats the practice's
// notice of withheld entries, because a reader may see only that section.
func gpSource(items func(*document, *gpSummary) []item) source {
	return source{gpSummaryType, "GP summary", func(d *document, bundle *fhir.Value) []item {
		g := d.gpSummaries[bundle]
		all := items(d, g)
		if g.withheld {
			all = append(all, item{text: withheldByPractice})
		}
		return all
	}}
}

// quote returns the items for the sections with the given codes. add adds the entry for a section's text. A section
// that only says that there is nothing is quoted without an entry.
func (g *gpSummary) quote(add func(concept *fhir.Value) *fhir.Value, codes ...string) (items []item) {
	for _, code := range codes {
		section := g.sections[code]
		lines, reference := section.lines, (*fhir.Value)(nil)
		if saysNothing(lines) {
			lines = slices.DeleteFunc(slices.Clone(lines), line.isHeading)
		} else {
			reference = add(fhir.Object("text", joinLines(lines)))
		}
		if len(lines) > 0 {
			items = append(items, item{reference, g.date, quoted + joinLines(lines)})
		}
		if section.struck {
			items = append(items, item{date: g.date, text: struckByPractice})
		}
		if g.unreviewed[code] {
			items = append(items, item{text: awaitsReview})
		}
	}
	return items
}

func gpMedicineItems(d *document, g *gpSummary) []item {
	add := func(medicine *fhir.Value) *fhir.Value { return d.addMedicine(medicine, nil, nil) }
	return g.quote(add, repeatMedsCode, acuteMedsCode)
}

func gpProblemItems(d *document, g *gpSummary) []item {
	return g.quote(d.addCondition, problemsCode, diagnosesCode)
}

func gpAllergyItems(d *document, g *gpSummary) []item {
	items := g.quote(d.addAllergy, allergiesCode)
	for _, allergy := range g.allergies {
		if !hasCode(allergy.Get("verificationStatus"), "refuted", "entered-in-error") {
			items = append(items, codedAllergyItem(d, allergy, g.date))
		}
	}
	return items
}

// codedAllergyItem returns the item for an AllergyIntolerance. It has no entry if it only says that none is known.
func codedAllergyItem(d *document, source *fhir.Value, date string) item {
	allergy := pick(source, "clinicalStatus", "verificationStatus", "type", "category", "criticality", "code",
		"onsetDateTime", "onsetAge", "onsetPeriod", "onsetRange", "onsetString", "recordedDate", "lastOccurrence", "note",
		"reaction")
	read := readNarrative(source.Get("text").Get("div").Str())
	unreviewed := read.dropNotices() && allergy.Get("code") == nil
	if code := allergy.Get("code"); carry.IsNotice(code.Get("text").Str()) {
		code.Delete("text")
		unreviewed = code.Get("coding") == nil
	}
	if unreviewed { // the text may say that there is no allergy
		return item{text: awaitsReview}
	}
	text := joinLines(read.lines)
	if allergy.Get("code") == nil && text != "" {
		allergy.Set("code", fhir.Object("text", text))
	}
	code, details := allergy.Get("code"), allergyDetails(allergy)
	named := withoutAbsence(code)
	if code != nil && named == nil && !isUnknownSubstance(code) && !slices.ContainsFunc(details, statesSomething) {
		if slices.ContainsFunc(details, carry.IsNotice) {
			return item{text: awaitsReview}
		}
		return item{date: date, text: quoted + cmp.Or(nameOf(code), "a code for no known allergy")}
	}
	allergy.Set("code", cmp.Or(named, unknown()))
	allergy.Set("patient", d.patient)
	if allergy.Get("clinicalStatus") == nil { // FHIR requires it
		allergy.Set("clinicalStatus", concept(hl7Systems+"allergyintolerance-clinical", "active", ""))
	}
	for _, status := range []string{"inactive", "resolved", "unconfirmed"} {
		if hasCode(allergy.Get("clinicalStatus"), status) || hasCode(allergy.Get("verificationStatus"), status) {
			details = append(details, status)
		}
	}
	text = joinParts(append([]string{describe(named)}, details...))
	return item{d.add("AllergyIntolerance", allergy), date, quoted + text}
}

func statesSomething(text string) bool { return !statesAbsence(text) && !carry.IsNotice(text) }

// allergyDetails returns the reactions and notes of an allergy as texts.
func allergyDetails(allergy *fhir.Value) (details []string) {
	for _, reaction := range allergy.Get("reaction").List() {
		for _, c := range append([]*fhir.Value{reaction.Get("substance")}, reaction.Get("manifestation").List()...) {
			details = append(details, cmp.Or(nameOf(c), c.Get("coding").At(0).Get("code").Str()))
		}
		details = append(details, reaction.Get("description").Str(), reaction.Get("severity").Str())
	}
	for _, note := range allergy.Get("note").List() {
		details = append(details, note.Get("text").Str())
	}
	return details
}

// noAllergyCodes are the SNOMED CT codes for no known allergy: in general (two codes), and to drugs, food, the
// environment, latex (two codes) and insects.
var noAllergyCodes = []string{
	"716186003", "160244002", "409137002", "429625007", "428607008", "716184000", "1003774007", "428197003",
}

// withoutAbsence returns the parts of a CodeableConcept that do not deny an allergy, or nil if none remain.
func withoutAbsence(code *fhir.Value) *fhir.Value {
	var kept []*fhir.Value
	text := code.Get("text").Str()
	for _, coding := range code.Get("coding").List() {
		value, display := coding.Get("code").Str(), coding.Get("display").Str()
		switch {
		case slices.Contains(noAllergyCodes, value), coding.Get("system").Str() == absentSystem,
			strings.HasPrefix(value, "no-known-"), display != "" && statesAbsence(display):
			if strings.EqualFold(text, display) {
				text = ""
			}
		default:
			kept = append(kept, coding)
		}
	}
	named := fhir.Object()
	if kept != nil {
		named.Set("coding", fhir.Array(kept...))
	}
	if statesSomething(text) {
		named.Set("text", fhir.NewString(text))
	}
	if len(named.Properties) == 0 {
		return nil
	}
	return named
}

// isUnknownSubstance reports whether an allergy's code says that its cause is unknown, which does not deny the allergy.
func isUnknownSubstance(code *fhir.Value) bool {
	name := strings.ToLower(strings.Trim(nameOf(code), ". "))
	return name == "unknown" || name == "not known" || name == "" && len(code.Get("coding").List()) == 0
}

// hasCode reports whether a CodeableConcept has any of the codes.
func hasCode(concept *fhir.Value, codes ...string) bool {
	return slices.ContainsFunc(concept.Get("coding").List(), func(coding *fhir.Value) bool {
		return slices.Contains(codes, strings.ToLower(coding.Get("code").Str()))
	})
}
