package patientrecord

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/service"
	"vertebra/lab/property"
)

// The positions of the sections in a summary.
const (
	medicationSection = iota
	allergySection
	problemSection
	// discontinued stands for the end of the medication section's narrative.
	discontinued
)

// fact is a uniquely named medicine, allergy or problem in a generated record.
type fact struct {
	name, sourceType string
	section          int
	// shown is whether the summary must have it. Otherwise it must not.
	shown bool
}

// recordModel generates the resources of a record, and remembers the facts in them.
type recordModel struct {
	*rapid.T
	facts []fact
	// practiceWithheld is set if a GP summary has the notice of withheld entries.
	practiceWithheld bool
}

func (m *recordModel) oneOf(choices ...string) string {
	return rapid.SampledFrom(choices).Draw(m.T, "choice")
}

func (m *recordModel) upTo(n int) int { return rapid.IntRange(0, n).Draw(m.T, "count") }

func (m *recordModel) newFact(sourceType string, section int, shown bool) string {
	name := fmt.Sprintf("Substance%dx", len(m.facts))
	m.facts = append(m.facts, fact{name, sourceType, section, shown})
	return name
}

func (m *recordModel) order() *fhir.Value {
	status, days := m.oneOf("active", "completed", "cancelled", "stopped"), m.upTo(500)
	name := m.newFact("MedicationRequest", medicationSection, days <= 365 && (status == "active" || status == "completed"))
	return fhir.Object("resourceType", "MedicationRequest", "status", status,
		"authoredOn", string(fhir.AppendTimestamp(nil, now.AddDate(0, 0, -days))),
		"medicationCodeableConcept", concept("http://snomed.info/sct", "1", name))
}

// narrative mixes facts with statements of absence and struck-out text.
func (m *recordModel) narrative(section int, shown bool) *fhir.Value {
	div := m.oneOf("", "<table><thead><tr><th>Date</th><th>Description</th><th>Who</th></tr></thead></table>")
	for range m.upTo(3) {
		var text string
		switch m.oneOf("fact", "absence", "struck") {
		case "fact":
			text = fmt.Sprintf(m.oneOf("%s", "<b>%s</b>", "NKDA, but %s", "None except %s", "%s: none", "<del/>%s"),
				m.newFact(gpSummaryType, section, shown))
		case "absence":
			text = m.oneOf("No known allergies", "None recorded.", "NKDA", "No current medication")
		case "struck":
			text = fmt.Sprintf(m.oneOf("<del>%s</del>", "<s><b>%s</b></s>", `<i style="text-decoration: line-through">%s</i>`),
				m.newFact(gpSummaryType, section, false))
		}
		div += fmt.Sprintf(m.oneOf("<p>%s</p>", "%s<br/>", "<ul><li>%s</li></ul>", "<h3>%s</h3>",
			"<table><tr><td>12-May-2020</td><td>%s</td><td/></tr></table>", "<table><tr><th>%s</th></tr></table>"), text)
	}
	return fhir.Object("div", "<div>"+div+"</div>")
}

func (m *recordModel) section() *fhir.Value {
	kinds := []struct {
		code, title string
		section     int
		shown       bool
	}{
		{"AllergiesHeader", "Allergies and Adverse Reactions", allergySection, true},
		{"RepeatMedsHeader", "Current Repeat Medications", medicationSection, true},
		{"AcuteMedsHeader", "Acute Medications (for the past 12 months)", medicationSection, true},
		{"DiscRepeatMedsHeader", "Discontinued Repeat Medications", discontinued, true},
		{"ProblemsHeader", "Problems and Issues", problemSection, true},
		{"DiagnosesHeader", "Diagnoses", problemSection, true},
		{"LifestyleHeader", "Lifestyle", problemSection, false},
	}
	kind := kinds[m.upTo(len(kinds)-1)]
	section := fhir.Object("title", kind.title, "text", m.narrative(kind.section, kind.shown))
	if m.upTo(1) == 0 {
		section.Set("code", fhir.Object("coding", fhir.Array(fhir.Object("code", kind.code))))
	}
	if m.upTo(2) == 2 {
		section.Set("section", fhir.Array(fhir.Object("text", m.narrative(kind.section, kind.shown))))
	}
	return section
}

func (m *recordModel) codedAllergy() *fhir.Value {
	status := m.oneOf("confirmed", "unconfirmed", "refuted", "entered-in-error")
	allergy := fhir.Object("resourceType", "AllergyIntolerance", "patient", fhir.Object("reference", "Patient/1"),
		"verificationStatus", concept(hl7Systems+"allergyintolerance-verification", status, ""))
	name := func() string { return m.newFact(gpSummaryType, allergySection, strings.HasSuffix(status, "confirmed")) }
	code := concept("http://snomed.info/sct", "716186003", m.oneOf("", "No known allergy"))
	switch m.oneOf("coded", "text", "reaction", "none known", "none known in words") {
	case "coded":
		code = concept("http://snomed.info/sct", "91936005", name())
	case "text":
		code.Set("text", fhir.NewString(name()))
	case "reaction":
		allergy.Set("reaction", fhir.Array(fhir.Object("manifestation", fhir.Array(fhir.Object("text", name())))))
	case "none known in words":
		code = fhir.Object("text", "No known allergies")
	}
	allergy.Set("code", code)
	return allergy
}

func (m *recordModel) gpSummary() *fhir.Value {
	var sections, entries []*fhir.Value
	for range m.upTo(4) {
		sections = append(sections, m.section())
	}
	if m.upTo(4) == 4 {
		m.practiceWithheld = true
		sections = append(sections, fhir.Object("text", fhir.Object("div", `<p id="WithheldCREItemsHeaderStatement">x</p>`)))
	}
	for range m.upTo(2) {
		entries = append(entries, fhir.Object("resource", m.codedAllergy()))
	}
	composition := fhir.Object("resourceType", "Composition", "date", "2026-01-02", "section", fhir.Array(sections...))
	return fhir.Object("resourceType", "Bundle", "entry", fhir.Array(append(entries, fhir.Object("resource", composition))...))
}

// Every allergy, medicine and problem of a record is in its section's entries and narrative, or else the section says
// that something is withheld. Nothing else becomes an entry.
func TestSummaryHasEveryFactOrSaysThatItIsWithheld(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		m, found := &recordModel{T: t}, recordOf(`{"resourceType":"Patient"}`)
		add := func(sourceType string, generate func() *fhir.Value) {
			if m.upTo(4) == 4 {
				found.withheld = append(found.withheld, sourceType)
			}
			for range m.upTo(3) {
				body := generate().JSON()
				if !slices.Contains(found.withheld, sourceType) {
					found.resources = append(found.resources, service.ResourceOf(body))
				}
			}
		}
		add("MedicationRequest", m.order)
		add(gpSummaryType, m.gpSummary)
		body, err := buildSummary(found, uuid.Max)
		if err == nil {
			err = validate.JSON(schema.R4, body)
		}
		if err != nil {
			t.Fatal(err)
		}
		for section := range problemSection + 1 {
			m.checkSection(body, section, found.withheld)
		}
		notice := strings.Contains(gjson.GetBytes(body, "entry.0.resource.text.div").Str, "withheld by the practice")
		if want := m.practiceWithheld && !slices.Contains(found.withheld, gpSummaryType); notice != want {
			t.Errorf("the practice's notice is passed on: %t, want %t", notice, want)
		}
	})
}

func (m *recordModel) checkSection(body []byte, position int, withheld []string) {
	section := gjson.GetBytes(body, fmt.Sprintf("entry.0.resource.section.%d", position))
	div, entries, expected := section.Get("text.div").Str, "", false
	for _, reference := range section.Get("entry.#.reference").Array() {
		entry := gjson.GetBytes(body, `entry.#(fullUrl==`+reference.Raw+`).resource`).Raw
		if !strings.Contains(entry, "Substance") && !strings.Contains(entry, absentSystem) || strings.Contains(entry, "716186003") {
			m.Errorf("an entry states no fact: %s", entry)
		}
		entries += entry
	}
	for _, f := range m.facts {
		switch {
		case f.section == discontinued && position == medicationSection:
			current, stopped, _ := strings.Cut(div, "Discontinued")
			want := f.shown && !slices.Contains(withheld, f.sourceType)
			if strings.Contains(stopped, f.name) != want || strings.Contains(current+entries, f.name) {
				m.Errorf("%s must be quoted as discontinued: %t, in %s", f.name, want, div)
			}
		case f.section != position:
		case !f.shown:
			if strings.Contains(string(body), f.name) {
				m.Errorf("%s must not be in the summary", f.name)
			}
		case slices.Contains(withheld, f.sourceType):
			if !strings.Contains(div, "withheld") {
				m.Errorf("%s is withheld without notice: %s", f.name, div)
			}
		default:
			expected = true
			if !strings.Contains(entries, f.name) || !strings.Contains(div, f.name) {
				m.Errorf("%s is missing from %s or %s", f.name, entries, div)
			}
		}
	}
	if strings.Contains(entries, absentSystem) == expected {
		m.Errorf("the section has facts: %t, but its entries are %s", expected, entries)
	}
}
