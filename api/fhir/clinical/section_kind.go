package clinical

import (
	"regexp"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// Kinds is a set of the kinds of content in a section of a GP summary. Every view reads a section by its Kinds, so they
// agree about it. The empty set means that the section is not understood, and could hold anything.
type Kinds uint16

// The kinds of section.
const (
	AllergiesSection Kinds = 1 << iota
	RepeatMedsSection
	AcuteMedsSection
	DiscontinuedSection
	ProblemsSection
	DiagnosesSection
	// OtherSection is a national section about something else, such as procedures.
	OtherSection
	// resultsSection marks an OtherSection with the results of tests.
	resultsSection

	MedicineSections = RepeatMedsSection | AcuteMedsSection | DiscontinuedSection
	// SummarisedSections are those that a patient summary includes.
	SummarisedSections = AllergiesSection | MedicineSections | ProblemsSection | DiagnosesSection
)

// Has reports whether the set has any of some kinds.
func (k Kinds) Has(some Kinds) bool { return k&some != 0 }

// sectionCodes maps codes, in lower case, to their kinds. It omits the national section of risks to the patient, which
// could describe a reaction.
var sectionCodes = map[string]Kinds{
	"allergiesheader": AllergiesSection, "48765-2": AllergiesSection, "886921000000105": AllergiesSection,
	"repeatmedsheader": RepeatMedsSection, "acutemedsheader": AcuteMedsSection, "discrepeatmedsheader": DiscontinuedSection,
	"problemsheader": ProblemsSection, "diagnosesheader": DiagnosesSection,
	"resultsheader": OtherSection | resultsSection, "observationsheader": OtherSection, "proceduresheader": OtherSection,
	"treatmentsheader": OtherSection, "eventsheader": OtherSection, "adviceheader": OtherSection,
	"preferencesheader": OtherSection, "lifestyleheader": OtherSection,
}

// sectionTitles has the titles by which the kinds other than allergies are recognised. The first match counts.
var sectionTitles = []struct {
	kind  Kinds
	title *regexp.Regexp
}{
	{DiscontinuedSection, regexp.MustCompile(`(?i)\b(discontinued|stopped|past|previous)\b.*\b` +
		`(medic(ation|ine)|meds|repeats)|\b(medic(ation|ine)s?|meds)\W+(discontinued|stopped)`)},
	{AcuteMedsSection, regexp.MustCompile(`(?i)\bacute (medic(ation|ine)|meds|prescription)`)},
	{RepeatMedsSection, regexp.MustCompile(`(?i)\b(repeat|current|regular) (medic(ation|ine)|meds|prescription)|` +
		`^\s*medic(ation|ine)s?\s*$`)},
	{ProblemsSection, regexp.MustCompile(`(?i)problem`)},
	{DiagnosesSection, regexp.MustCompile(`(?i)diagnos[ei]s`)},
}

var (
	allergyTitle = regexp.MustCompile(`(?i)allerg|anaphyla|hypersensitiv|\badrs?\b|intolerances|` +
		`adverse (\w+ )?(reaction|effect|event)|(drug|food|medic\w+) (intolerance|reaction)`)
	// sensitivityTitle names allergies, unless it is about the drugs to which the organism of a culture is sensitive.
	sensitivityTitle = regexp.MustCompile(`(?i)sensitivities|(drug|food|medic\w+) sensitivity`)
	cultureTitle     = regexp.MustCompile(`(?i)cultur|microb|bacteri|antibiotic|organism|isolate|susceptib|swab|urine|` +
		`sputum|result|laborator|patholog|\bmsu\b`)
	medicineTitle = regexp.MustCompile(`(?i)medic(ation|ine)`)
	conjunction   = regexp.MustCompile(`(?i)\band\b|[&,/+;]`)
)

// classification is what classify knows about a section, and passes on to its subsections.
type classification struct {
	kinds Kinds
	// inCulture is set if the section, or one that contains it, is about cultures or other results.
	inCulture bool
}

// classify returns the classification of a section, given that of its parent.
//
// The code is optional in a GP summary, so a section without a known one is recognised by its title. A subsection
// belongs to its parent, unless it has a code of its own or lists discontinued medicines. Any section whose name
// mentions allergies holds allergies too.
func classify(section *fhir.Value, parent classification) classification {
	title := section.Get("title").Str()
	name := title + " " + nameOf(section.Get("code"))
	coded, national := kindsOfCode(section.Get("code"))
	c := classification{inCulture: parent.inCulture || coded.Has(resultsSection) || cultureTitle.MatchString(name)}
	namesAllergies := allergyTitle.MatchString(name) || sensitivityTitle.MatchString(name) && !c.inCulture
	inherited, titled := parent.kinds&SummarisedSections, Kinds(0)
	if !national {
		titled = kindsOfTitle(title, namesAllergies)
	}
	switch {
	case coded.Has(SummarisedSections):
		c.kinds = coded
	case namesAllergies, titled != 0 && inherited == 0:
		c.kinds = titled
	case titled == DiscontinuedSection && inherited.Has(RepeatMedsSection|AcuteMedsSection), inherited.Has(titled):
		c.kinds = titled
	case inherited == 0 && national:
		c.kinds = coded
	default:
		c.kinds = parent.kinds
	}
	if namesAllergies {
		c.kinds |= AllergiesSection
	}
	return c
}

// kindsOfCode returns the kinds of a section's code, and reports whether it has the form of a national one.
func kindsOfCode(code *fhir.Value) (kinds Kinds, national bool) {
	for _, coding := range code.Get("coding").List() {
		value := coding.Get("code").Str()
		national = national || strings.HasSuffix(value, "Header")
		found := sectionCodes[strings.ToLower(value)]
		if kinds.Has(SummarisedSections) { // the first code counts, but no allergy may be missed
			found &= AllergiesSection
		}
		kinds |= found
	}
	return kinds, national || kinds != 0
}

// kindsOfTitle returns the kinds that a title names, other than allergies. A title that names those can name only
// problems as well, because "Allergies to current medication" must not list penicillin as a medicine.
func kindsOfTitle(title string, namesAllergies bool) Kinds {
	if !namesAllergies {
		for _, known := range sectionTitles {
			if known.title.MatchString(title) {
				return known.kind
			}
		}
		return 0
	}
	for _, part := range slices.DeleteFunc(conjunction.Split(title, -1), allergyTitle.MatchString) {
		if kind := kindsOfTitle(part, false); kind.Has(ProblemsSection | DiagnosesSection) {
			return kind
		}
	}
	return 0
}
