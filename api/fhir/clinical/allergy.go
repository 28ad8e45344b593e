package clinical

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// AbsentSystem has the International Patient Summary's codes for absent and unknown information.
const AbsentSystem = "http://hl7.org/fhir/uv/ips/CodeSystem/absent-unknown-uv-ips"

// Allergy is a coded AllergyIntolerance.
type Allergy struct {
	// Source is nil if the resource only says that no allergy is known, or if its text awaits review.
	Source *fhir.Value
	// Code has the parts of the resource's code that name an allergy. It may be nil.
	Code *fhir.Value
	// Text is the whole description, or AwaitsReview. Line has the same words, with the details in brackets.
	Text, Line string
	// Ended is set if the allergy is resolved or inactive.
	Ended bool
}

func readAllergy(source *fhir.Value) Allergy {
	unreviewed := Allergy{Text: AwaitsReview, Line: AwaitsReview} // the text may say that there is no allergy
	code, read := source.Get("code").Clone(), ReadNarrative(source.Get("text").Get("div").Str())
	if read.dropNotices() && code == nil {
		return unreviewed
	}
	if fhir.IsReviewNotice(code.Get("text").Str()) {
		code.Delete("text")
		if code.Get("coding") == nil {
			return unreviewed
		}
	}
	if code == nil && read.Text() != "" {
		code = fhir.Object("text", read.Text())
	}
	named, details := withoutAbsence(code), allergyDetails(source, false)
	if code != nil && named == nil && !isUnknownSubstance(code) && !slices.ContainsFunc(details, statesSomething) {
		if slices.ContainsFunc(details, fhir.IsReviewNotice) {
			return unreviewed
		}
		denial := cmp.Or(nameOf(code), "a code for no known allergy")
		return Allergy{Text: denial, Line: denial}
	}
	name, marks := Describe(named), allergyMarks(source)
	details = allergyDetails(source, true)
	a := Allergy{
		Source: source, Code: named, Ended: hasCode(source.Get("clinicalStatus"), "inactive", "resolved"),
		Text: join("; ", slices.Concat([]string{name}, details, marks)), Line: name,
	}
	if more := join(", ", slices.Concat(details, marks)); more != "" {
		a.Line += " (" + more + ")"
	}
	return a
}

func statesSomething(text string) bool { return !statesAbsence(text) && !fhir.IsReviewNotice(text) }

// allergyDetails returns the reactions of an allergy and its notes as texts. With numbered, each of several reactions
// is one text, so that each severity stays with its reaction.
func allergyDetails(allergy *fhir.Value, numbered bool) (details []string) {
	reactions := allergy.Get("reaction").List()
	for i, reaction := range reactions {
		var parts []string
		for _, c := range append([]*fhir.Value{reaction.Get("substance")}, reaction.Get("manifestation").List()...) {
			parts = append(parts, cmp.Or(nameOf(c), firstCode(c)))
		}
		parts = append(parts, reaction.Get("description").Str(), reaction.Get("severity").Str())
		if numbered && len(reactions) > 1 {
			parts = []string{fmt.Sprintf("reaction %d [%s]", i+1, join(", ", parts))}
		}
		details = append(details, parts...)
	}
	for _, note := range allergy.Get("note").List() {
		details = append(details, note.Get("text").Str())
	}
	return details
}

// allergyMarks returns the words for an allergy's onset, flags and statuses.
func allergyMarks(allergy *fhir.Value) (marks []string) {
	if onset := allergy.Get("onsetString").Str(); onset != "" {
		marks = append(marks, "onset: "+onset)
	}
	if allergy.Get("type").Str() == "intolerance" {
		marks = append(marks, "intolerance")
	}
	if allergy.Get("criticality").Str() == "high" {
		marks = append(marks, "high risk")
	}
	for _, status := range []string{"inactive", "resolved", "unconfirmed"} {
		if hasCode(allergy.Get("clinicalStatus"), status) || hasCode(allergy.Get("verificationStatus"), status) {
			marks = append(marks, status)
		}
	}
	return marks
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
		case slices.Contains(noAllergyCodes, value), coding.Get("system").Str() == AbsentSystem,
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
