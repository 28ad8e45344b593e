package history

import (
	"html"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// dateLayout is that of the dates in a summary's text.
	dateLayout = "02-Jan-2006"
	// recalled is how long an entry stays in a summary, and maxRecalled limits the entries of a heavy user.
	recalled, maxRecalled = 4 * year, 60
	// resourceBase is the prefix of some suppliers' fullUrls.
	resourceBase = "https://api.service.nhs.uk/summary-care-record/FHIR/R4/"
)

// Summaries yields the Bundles that the patient's practice uploaded in the span, oldest first. Each replaces the one
// before it, and differs from it by the entries that were added or have lapsed in between.
func (p *Patient) Summaries(span Span) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		previous := ""
		for at, rng := range p.events(streamSummaries, 5+p.use/2, span) {
			s := &summary{Patient: p, rng: rng, at: at, id: p.practice.uuid(rng)}
			if !yield(p.practice.encode(s.document(previous))) {
				return
			}
			previous = s.id
		}
	}
}

// summary builds one upload.
type summary struct {
	*Patient
	rng *rand.Rand
	at  time.Time
	id  string
	// subject and author refer to the Patient and the PractitionerRole, and coded holds the clinical entries.
	subject, author object
	coded           list
}

// resource returns an entry and the reference to it. stable is the source of IDs that last from one upload to the next.
func (s *summary) resource(stable *rand.Rand, resource object) (entry, ref object) {
	gp := s.practice
	id := gp.uuid(stable)
	if gp.freshIDs {
		id = gp.uuid(s.rng)
	}
	path := resource[1].(string) + "/" + id
	url := resourceBase + path
	if gp.sorted {
		url, path = "urn:uuid:"+id, "urn:uuid:"+id
	}
	resource = append(object{resource[0], resource[1], "id", id}, resource[2:]...)
	return object{"fullUrl", url, "resource", resource}, object{"reference", path}
}

func (s *summary) document(previous string) object {
	gp, stable := s.practice, s.generator.rng(streamEntries, s.index, 0)
	author := &gp.staff[s.rng.IntN(staffSize)]
	var patient, role object
	patient, s.subject = s.resource(stable, object{
		"resourceType", "Patient", "identifier", list{identifier(ids+"nhs-number", string(s.person.Number))},
	})
	organisation, organisationRef := s.resource(stable, gp.organisation())
	user, userRef := s.resource(stable, gp.practitioner(author))
	role, s.author = s.resource(stable, gp.practitionerRole(author, "", userRef, organisationRef))
	composition, _ := s.resource(s.rng, object{
		"resourceType", "Composition", "meta", object{"lastUpdated", gp.time(s.at)},
		"identifier", identifier(uuidSystem, s.id), "status", "final",
		"type", gp.concept(snomed, term{"196981000000101", "General Practice Summary"}),
		"category", list{gp.concept(snomed, term{"163171000000105", "Care Professional Documentation"})},
		"subject", s.subject, "date", gp.time(s.at), "author", list{s.author},
		"title", when(gp.verbose, "General Practice Summary"),
		"relatesTo", when(previous != "", list{object{"code", "replaces",
			"targetIdentifier", object{"value", previous}}}),
		"section", s.sections(stable, author),
	})
	return object{
		"resourceType", "Bundle", "id", s.id, "identifier", identifier(uuidSystem, s.id), "type", "document",
		"timestamp", gp.time(s.at), "entry", gp.entries(composition, s.coded, list{role, user, organisation, patient}),
	}
}

// sections returns the text of the summary, and adds its coded entries.
func (s *summary) sections(stable *rand.Rand, author *worker) list {
	var reactions, repeats [][]string
	for range stable.IntN(3) {
		reactions = append(reactions, []string{
			s.life.From.Format("2006"), pick(stable, allergies[:]...), pick(stable, "", "Likely", "Certain"),
			pick(stable, "", "Mild", "Moderate", "Severe"), remark(stable),
		})
	}
	for _, m := range s.regular {
		issued := "Last issued: " + s.at.Add(-between(s.rng, 0, period)).Format(dateLayout)
		repeats = append(repeats, []string{"Repeat Medication", issued, m.name, m.dosage, m.pack()})
	}
	acutes, problems, results := s.recall()
	medication := []string{"Type", "Date", "Medication Item", "Dosage Instructions", "Quantity"}
	since := s.at.AddDate(-1, 0, 0).Format(dateLayout)
	return list{
		s.heading(author),
		s.table("Allergies and Adverse Reactions", "Allergies", reactions, "Date", "Description", "Certainty",
			"Severity", "Supporting Information"),
		s.table("Acute Medications (For the 12 month period "+since+" to "+s.at.Format(dateLayout)+")",
			"AcuteMeds", acutes, medication...),
		s.table("Current Repeat Medications", "RepeatMeds", repeats, medication...),
		s.table("Diagnoses", "Diagnoses", problems, "Date", "Description", "Additional Information"),
		s.table("Clinical Observations and Findings", "Observations", results, "Date", "Description", "Value",
			"Additional Information"),
	}
}

// recall returns the rows for the recent events in the patient's GP record, newest first.
func (s *summary) recall() (acutes, problems, results [][]string) {
	type event struct {
		at  time.Time
		rng *rand.Rand
	}
	var events []event
	for at, rng := range s.events(streamEntries, 24+min(s.use/17, 110), Span{s.at.Add(-recalled), s.at}) {
		events = append(events, event{at, rng})
	}
	slices.Reverse(events)
	for _, e := range events[:min(len(events), maxRecalled)] {
		date := e.at.Format(dateLayout)
		switch draw := e.rng.IntN(10); {
		case draw < 5 && s.at.Sub(e.at) < year:
			m := common(e.rng, acuteMedicines[:])
			acutes = append(acutes, []string{"Acute Medication", "Prescribed: " + date, m.name, m.dosage, m.pack()})
		case draw < 5:
		case draw < 8:
			name := common(e.rng, diagnoses[:])
			problems = append(problems, []string{date, name, remark(e.rng)})
			s.addCondition(e.rng, e.at, name)
		default:
			name, value := pick(e.rng, findings[:]...), 18+e.rng.IntN(140)
			results = append(results, []string{date, name, strconv.Itoa(value), remark(e.rng)})
			s.addObservation(e.rng, e.at, name, value)
		}
	}
	return acutes, problems, results
}

func (m medicine) pack() string { return strconv.Itoa(m.quantity) + " " + m.unit.display }

func remark(rng *rand.Rand) string {
	parts := make([]string, rng.IntN(4))
	for i := range parts {
		parts[i] = pick(rng, remarks[:]...)
	}
	return strings.Join(parts, "; ")
}

func (s *summary) addCondition(rng *rand.Rand, at time.Time, name string) {
	gp := s.practice
	var encounter any
	if gp.displays {
		var entry object
		entry, encounter = s.resource(rng, object{
			"resourceType", "Encounter", "status", "finished",
			"class", gp.coding(hl7+"v3-NullFlavor", term{"UNK", "Unknown"}),
			"participant", list{object{
				"type", list{gp.concept(hl7+"v3-ParticipationType", term{"AUT", "author"})},
				"period", object{"start", gp.time(at)}, "individual", s.author,
			}},
		})
		s.coded = append(s.coded, entry)
	}
	entry, _ := s.resource(rng, object{
		"resourceType", "Condition", "identifier", list{object{"value", gp.uuid(rng)}},
		"clinicalStatus", gp.concept(hl7+"condition-clinical", term{"active", "Active"}),
		"category", list{gp.concept(snomed, term{"163001000000103", "Diagnoses"})},
		"code", gp.concept(snomed, synthetic(name)), "subject", s.subject, "encounter", encounter,
		"onsetDateTime", gp.time(at),
	})
	s.coded = append(s.coded, entry)
}

func (s *summary) addObservation(rng *rand.Rand, at time.Time, name string, value int) {
	gp := s.practice
	entry, _ := s.resource(rng, object{
		"resourceType", "Observation",
		"meta", when(gp.verbose, object{"profile", list{"https://fhir.hl7.org.uk/StructureDefinition/UKCore-Observation"}}),
		"identifier", list{object{"value", gp.uuid(rng)}}, "status", "final",
		"category", list{gp.concept(snomed, term{"163131000000108", "Clinical observations and findings"})},
		"code", gp.concept(snomed, synthetic(name)), "subject", s.subject,
		"effectivePeriod", object{"start", gp.time(at)}, "valueQuantity", object{"value", value},
	})
	s.coded = append(s.coded, entry)
}

// markup writes XHTML with a supplier's indentation.
type markup struct {
	strings.Builder
	indent string
}

// line writes a line at a depth.
func (m *markup) line(depth int, parts ...string) {
	if m.indent != "" {
		m.WriteString("\n" + strings.Repeat(m.indent, depth))
	}
	for _, part := range parts {
		m.WriteString(part)
	}
}

// section ends the markup, and returns the section that has it as its text.
func (m *markup) section(title, code string) object {
	m.line(0, "</div>")
	return object{
		"title", title, "code", object{"coding", list{object{"code", code}}},
		"text", object{"status", "generated", "div", `<div xmlns="http://www.w3.org/1999/xhtml">` + m.String()},
	}
}

func (s *summary) heading(author *worker) object {
	gp := s.practice
	m := markup{indent: gp.indent}
	m.line(1, `<h3 id="Disclaimer">This summary comes from the general practice record, and may be incomplete.</h3>`)
	m.line(1, `<p id="CreateTime">Summary Created: `, s.at.Format(dateLayout+" 15:04"), "</p>")
	m.line(1, `<p id="Author">Created by: `, html.EscapeString(gp.text(author.name())), "</p>")
	m.line(1, `<p id="Practice">`, html.EscapeString(gp.name+", "+strings.Join(gp.address.lines, ", ")), ", ",
		gp.address.postcode, "</p>")
	return m.section("General Practice Summary", "Title")
}

// table returns a section with a table, or nil if there are no rows.
func (s *summary) table(title, id string, rows [][]string, columns ...string) any {
	if len(rows) == 0 {
		return nil
	}
	m := markup{indent: s.practice.indent}
	m.line(1, `<table id="`, id, `">`)
	m.line(2, "<thead>")
	m.line(3, "<tr>")
	for _, column := range columns {
		m.line(4, "<th>", column, "</th>")
	}
	m.line(3, "</tr>")
	m.line(2, "</thead>")
	m.line(2, "<tbody>")
	for i, row := range rows {
		m.line(3, `<tr class="`, [...]string{"oddRow", "evenRow"}[i%2], `">`)
		for _, cell := range row {
			m.line(4, "<td>", html.EscapeString(cell), "</td>")
		}
		m.line(3, "</tr>")
	}
	m.line(2, "</tbody>")
	m.line(1, "</table>")
	return m.section(title, id+"Header")
}
