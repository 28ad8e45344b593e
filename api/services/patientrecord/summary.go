package patientrecord

import (
	"cmp"
	"context"
	"html"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/clinical"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
)

const loincSystem = "http://loinc.org"

// summary handles $summary.
func (s *server) summary(ctx context.Context, c service.Call, n fhir.Number, p parameters) (fhir.Response, error) {
	at, badTime := p.pastTime(s.env.Now())
	id, noID := uuid.NewRandomFromReader(s.env.Random)
	if err := cmp.Or(p.allowOnly("_at"), badTime, noID); err != nil {
		return fhir.Response{}, err
	}
	want := selection{number: n, at: at, needsName: true, types: []string{"Patient", supplyType}, pastSupplies: true}
	for _, section := range sections {
		for _, from := range section.sources {
			want.types = append(want.types, from.resourceType)
		}
	}
	return s.read(ctx, c, want, func(found *contents) (fhir.Response, error) {
		body, err := buildSummary(found, id)
		return fhir.Response{Status: 200, Body: body}, err
	})
}

// document is an International Patient Summary that is being built.
type document struct {
	id      uuid.UUID
	asOf    time.Time
	entries []fhir.Entry
	// patient is the reference to the Patient.
	patient *fhir.Value
	// sources has the resources of the record by type.
	sources map[string][]*fhir.Value
	// gpSummaries has the content of each source that is a GP summary.
	gpSummaries map[*fhir.Value]*clinical.GPSummary
	supplies    clinical.Supplies
}

// buildSummary returns the document Bundle for a record.
func buildSummary(found *contents, id uuid.UUID) ([]byte, error) {
	byType := map[string][]*fhir.Value{}
	for _, one := range found.resources {
		resource, err := fhir.ParseJSON(one.Body)
		if err != nil {
			return nil, txn.ErrCorrupt
		}
		byType[one.Type] = append(byType[one.Type], resource)
	}
	d := &document{id: id, asOf: found.asOf, sources: byType, gpSummaries: map[*fhir.Value]*clinical.GPSummary{}}
	d.supplies = clinical.SuppliesByOrder(byType[supplyType])
	composition := fhir.Object("status", "final", "type", concept(loincSystem, "60591-5", "Patient summary Document"),
		"date", string(fhir.AppendTimestamp(nil, found.asOf)), "title", "International Patient Summary")
	d.add("Composition", composition)
	d.patient = d.add("Patient", summaryPatient(byType["Patient"][0]))
	spine := fhir.Object("deviceName", fhir.Array(fhir.Object("name", "Vertebra", "type", "model-name")))
	composition.Set("subject", d.patient)
	composition.Set("author", fhir.Array(d.add("Device", spine)))

	var built []*fhir.Value
	// An optional section without entries is left out, so only this narrative can say that it was withheld.
	notes := []string{"Generated from national records, which may be incomplete. No clinician has reviewed it."}
	for _, bundle := range byType[gpSummaryType] {
		g := clinical.ReadGPSummary(bundle)
		d.gpSummaries[bundle] = g
		if g.Withheld && !slices.Contains(notes, clinical.WithheldByPractice) {
			notes = append(notes, clinical.WithheldByPractice)
		}
		if g.Unreviewed != 0 && !slices.Contains(notes, clinical.AwaitsReview) {
			notes = append(notes, clinical.AwaitsReview)
		}
		if names := g.NotSummarised(); names != nil {
			notes = append(notes, notIncluded(names))
		}
	}
	for _, s := range sections {
		section, notices := d.section(s, found.withheld)
		if len(notices) == len(s.sources) {
			notes = append(notes, s.title+": withheld from this summary.")
		} else if notices != nil {
			notes = append(notes, s.title+": partly withheld from this summary.")
		}
		built = append(built, section)
	}
	composition.Set("text", narrative(notes))
	composition.Set("section", fhir.Array(built...))
	return fhir.Bundle{ID: id.String(), Identifier: fhir.Object("system", "urn:ietf:rfc:3986", "value", id.URN()),
		Type: "document", Timestamp: found.asOf, ExactTimestamp: true, OmitTotal: true, Entries: d.entries}.JSON(), nil
}

// add adds a resource under a new ID, and returns a reference to it.
func (d *document) add(resourceType string, resource *fhir.Value) *fhir.Value {
	id := uuid.NewSHA1(d.id, []byte(strconv.Itoa(len(d.entries))))
	resource.SetFirst("id", fhir.NewString(id.String()))
	resource.SetFirst("resourceType", fhir.NewString(resourceType))
	d.entries = append(d.entries, fhir.Entry{FullURL: id.URN(), Value: resource})
	return fhir.Object("reference", id.URN())
}

// section adds the entries of a section, and returns the section, which is nil for an empty optional one. It also
// returns a notice for each source that was withheld.
func (d *document) section(s section, withheld []string) (built *fhir.Value, notices []string) {
	var items []item
	for _, from := range s.sources {
		if slices.Contains(withheld, from.resourceType) {
			notices = append(notices, from.name+": withheld from this summary.")
		}
		for _, resource := range d.sources[from.resourceType] {
			items = append(items, from.items(d, resource)...)
		}
	}
	slices.SortStableFunc(items, func(a, b item) int {
		return cmp.Or(cmp.Compare(dayOf(b.date), dayOf(a.date)), cmp.Compare(b.date, a.date))
	})
	var entries []*fhir.Value
	var lines []string
	for _, one := range items {
		if one.date != "" {
			one.text = dayOf(one.date) + ": " + one.text
		}
		lines = append(lines, one.text)
		if one.reference != nil {
			entries = append(entries, one.reference)
		}
	}
	switch {
	case entries == nil && s.absent == nil:
		return nil, notices
	case entries == nil && slices.Contains(lines, clinical.AwaitsReview):
		lines = append(lines, "This does not mean that there are none.")
		return fhir.Object("title", s.title, "code", concept(loincSystem, s.code, ""), "text", narrative(append(lines, notices...)),
			"emptyReason", concept(hl7Systems+"list-empty-reason", "withheld", "Information Withheld")), notices
	case entries == nil && notices != nil:
		entries = append(entries, s.absent(d))
		lines = append(lines, "This information was withheld. This does not mean that there are none.")
	case entries == nil:
		entries = append(entries, s.absent(d))
		lines = append(lines, "No information is available. This does not mean that there are none.")
	}
	return fhir.Object("title", s.title, "code", concept(loincSystem, s.code, ""),
		"text", narrative(append(lines, notices...)), "entry", fhir.Array(entries...)), notices
}

// summaryPatient returns the Patient without its national extensions. IPS requires a name and a birth date.
func summaryPatient(source *fhir.Value) *fhir.Value {
	patient := pick(source, "meta", "identifier", "name", "telecom", "gender", "birthDate", "deceasedBoolean",
		"deceasedDateTime", "address", "contact", "communication", "generalPractitioner")
	addLanguage(patient, source)
	if len(patient.Get("name").List()) == 0 {
		patient.Set("name", fhir.Array(unknown()))
	}
	for _, name := range patient.Get("name").List() {
		if name.Get("family") == nil && len(name.Get("given").List()) == 0 && name.Get("text") == nil {
			name.Set("text", fhir.NewString("Unknown")) // IPS requires one of the three
		}
	}
	if patient.Get("birthDate") == nil {
		patient.Set("_birthDate", unknown())
	}
	return patient
}

// addLanguage gives the summary's Patient the language and the need for an interpreter from the source's extensions, in
// the international form.
func addLanguage(patient, source *fhir.Value) {
	const interpreterURL = "http://hl7.org/fhir/StructureDefinition/patient-interpreterRequired"
	extension := func(of *fhir.Value, suffix string) *fhir.Value {
		for _, e := range of.Get("extension").List() {
			if strings.HasSuffix(e.Get("url").Str(), suffix) {
				return e
			}
		}
		return nil
	}
	national := extension(source, "-NHSCommunication")
	if language := extension(national, "language").Get("valueCodeableConcept"); language != nil {
		code := language.Get("coding").At(0).Get("code").Str()
		others := slices.DeleteFunc(patient.Get("communication").List(), func(c *fhir.Value) bool {
			return code != "" && c.Get("language").Get("coding").At(0).Get("code").Str() == code
		})
		preferred := fhir.Object("language", language, "preferred", true)
		patient.Set("communication", fhir.Array(slices.Insert(others, 0, preferred)...))
	}
	required := cmp.Or(extension(national, "interpreterRequired"), extension(source, interpreterURL)).Get("valueBoolean")
	if required != nil {
		patient.Set("extension", fhir.Array(fhir.Object("url", interpreterURL, "valueBoolean", required)))
	}
}

// pick returns an object with the named elements of source. It removes their literal references, in source too, because
// the targets are not in the document.
func pick(source *fhir.Value, names ...string) *fhir.Value {
	picked := fhir.Object()
	for _, name := range names {
		if element := source.Get(name); element != nil {
			dropReferences(element)
			picked.Set(name, element)
		}
	}
	return picked
}

func dropReferences(v *fhir.Value) {
	if v.Get("reference").Str() != "" && v.Delete("reference") && len(v.Properties) == 0 {
		*v = *unknown()
	}
	for _, field := range v.Properties {
		dropReferences(field.Value)
	}
	for _, element := range v.Items {
		dropReferences(element)
	}
}

// unknown returns an element whose only content is the data-absent-reason "unknown".
func unknown() *fhir.Value {
	reason := fhir.Object("url", "http://hl7.org/fhir/StructureDefinition/data-absent-reason", "valueCode", "unknown")
	return fhir.Object("extension", fhir.Array(reason))
}

// concept returns a CodeableConcept with one coding. display may be empty.
func concept(system, code, display string) *fhir.Value {
	coding := fhir.Object("system", system, "code", code)
	if display != "" {
		coding.Set("display", fhir.NewString(display))
	}
	return fhir.Object("coding", fhir.Array(coding))
}

// dayOf returns the date of a dateTime. For a time in UTC it is the British day. Any other offset is that of the place
// where the event happened, so the date is right as it is written.
func dayOf(dateTime string) string {
	inUTC := strings.HasSuffix(dateTime, "Z") || strings.HasSuffix(dateTime, "+00:00")
	if span, ok := calendar.Parse(dateTime); ok && inUTC {
		return span.First().String()
	}
	return dateTime[:min(len(dateTime), len(time.DateOnly))]
}

// narrative returns a FHIR Narrative with a paragraph for each text.
func narrative(texts []string) *fhir.Value {
	var div strings.Builder
	div.WriteString(`<div xmlns="http://www.w3.org/1999/xhtml">`)
	for _, text := range texts {
		div.WriteString("<p>" + strings.ReplaceAll(html.EscapeString(strings.Map(clinical.Printable, text)), "\n", "<br/>") + "</p>")
	}
	return fhir.Object("status", "generated", "div", div.String()+"</div>")
}
