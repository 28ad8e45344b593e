package fhirtest

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
)

// Tolerance lists the deviations from FHIR that a service accepts.
type Tolerance struct {
	EmptyStrings, UnknownFields, SeveralNumbers bool
}

// Damage is one change to one field of a resource.
type Damage struct {
	// Fields are the names on the way from the resource to the field, and Change describes what happens to it.
	Fields []string
	Change string
	// Invalid is true if the result certainly breaks a rule. Otherwise it may or may not.
	Invalid bool

	root, target *fhir.Value
	replacement  fhir.Value
	path         string
}

// String returns the path of the field and the change.
func (d Damage) String() string { return d.path + " " + d.Change }

// JSON returns the damaged resource. It changes the original temporarily, so it is not safe for concurrent use.
func (d Damage) JSON() []byte {
	original := *d.target
	defer func() { *d.target = original }()
	*d.target = d.replacement
	return d.root.JSON()
}

// IsNamedIn reports whether an error text names the damaged field, or a field that contains it. If the type of the
// resource itself is damaged, the text may name the expected type instead.
func (d Damage) IsNamedIn(text string) bool {
	if kind := d.root.Get("resourceType").Str(); d.path == kind+".resourceType" && strings.Contains(text, kind) {
		return true
	}
	text = strings.ToLower(text)
	return slices.ContainsFunc(d.Fields, func(name string) bool { return strings.Contains(text, strings.ToLower(name)) })
}

// Sample returns n of the damages, chosen at random by the seed, or all of them if n is negative.
func Sample(all []Damage, n int, seed uint64) []Damage {
	if n < 0 || n >= len(all) {
		return all
	}
	all = slices.Clone(all)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:n]
}

const (
	numberSystem = "https://fhir.nhs.uk/Id/nhs-number"
	// otherNumber is a valid NHS number that no example uses.
	otherNumber = "9998887771"
)

var (
	dayPrefix = regexp.MustCompile(`^\d{4}-\d\d-\d\d`)
	// freeText are string fields in which something that looks like a date need not be one.
	freeText = strings.Fields("value valueString text display description title")
	// boundCodes are the names of fields that, if they are strings, have a required value set in every resource.
	boundCodes = strings.Fields("status docStatus intent gender use priority periodUnit criticality")
	amounts    = strings.Fields("quantity doseQuantity expectedSupplyDuration")
	// mandatory are top-level fields that are mandatory in both R4 and STU3, or in the only release that has them.
	mandatory = strings.Fields(`Bundle.type MessageHeader.source MessageHeader.eventCoding MessageHeader.event
		MedicationRequest.intent MedicationRequest.subject MedicationRequest.medicationCodeableConcept MedicationDispense.status
		Provenance.target Provenance.recorded Provenance.agent Claim.status Claim.type Claim.use Claim.patient Claim.created
		Claim.provider Claim.priority Task.status Task.intent Composition.type Composition.date Composition.author
		AllergyIntolerance.patient Observation.status Observation.code Procedure.status Encounter.status AuditEvent.type
		Immunization.status Immunization.vaccineCode Immunization.patient ServiceRequest.intent ServiceRequest.subject
		Appointment.status Slot.start Consent.status DocumentReference.content`)
)

// Damages returns every way in which this package can damage a valid resource.
func Damages(resource *fhir.Value, tolerance Tolerance) []Damage {
	g := generator{root: resource, tolerance: tolerance}
	g.visit(resource, place{path: resource.Get("resourceType").Str()})
	if len(g.numbers) > 1 && !tolerance.SeveralNumbers { // with only one number, there is nothing to contradict
		g.all = append(g.all, g.numbers...)
	}
	return g.all
}

type generator struct {
	root      *fhir.Value
	tolerance Tolerance
	// numbers are the damages that change one of the patient's NHS numbers.
	all, numbers []Damage
}

// place is the position of a value in the resource.
type place struct {
	path   string
	fields []string
	// kind is the type of the innermost resource, and top is the length of fields at that resource.
	kind string
	top  int
}

// name returns the last field name for up == 0, the one before for 1, and so on.
func (p place) name(up int) string {
	if up >= len(p.fields) {
		return ""
	}
	return p.fields[len(p.fields)-1-up]
}

func (p place) field(name string) place {
	p.path, p.fields = p.path+"."+name, append(slices.Clip(p.fields), name)
	return p
}

func (g *generator) damage(p place, target, replacement *fhir.Value, change string, invalid bool) Damage {
	return Damage{Fields: p.fields, Change: change, Invalid: invalid, root: g.root, target: target, replacement: *replacement, path: p.path}
}

// replace adds a test case in which replacement takes the place of target.
func (g *generator) replace(p place, target, replacement *fhir.Value, invalid bool) {
	g.all = append(g.all, g.damage(p, target, replacement, "= "+fhir.Truncate(string(replacement.JSON())), invalid))
}

// visit adds the test cases that corrupt a value or anything nested in it.
func (g *generator) visit(v *fhir.Value, p place) {
	if v != g.root && v.Kind != fhir.KindNull {
		g.replace(p, v, &fhir.Value{Kind: fhir.KindNull}, true)
		copied := *v
		g.all = append(g.all, g.damage(p, v, fhir.NewArray(&copied), "wrapped in a list", true))
	}
	switch v.Kind {
	case fhir.KindString:
		g.text(v, p)
	case fhir.KindBool, fhir.KindNumber:
		g.replace(p, v, fhir.NewString("lots"), true)
		if v.Kind == fhir.KindNumber {
			g.replace(p, v, &fhir.Value{Kind: fhir.KindNumber, Text: "-1"}, p.name(0) == "value" && slices.Contains(amounts, p.name(1)))
			g.replace(p, v, &fhir.Value{Kind: fhir.KindNumber, Text: "1e999"}, false)
		}
	case fhir.KindArray:
		g.replace(p, v, fhir.NewArray(), false)
		for i, item := range v.Items {
			if i == 0 {
				g.all = append(g.all, g.damage(p, v, item, "replaced by its first item", true))
			}
			at := p
			at.path += "[" + strconv.Itoa(i) + "]"
			g.visit(item, at)
		}
	case fhir.KindObject:
		g.object(v, p)
	}
}

// text adds the test cases that corrupt a string.
func (g *generator) text(v *fhir.Value, p place) {
	g.replace(p, v, &fhir.Value{Kind: fhir.KindNumber, Text: "4.5"}, true)
	g.replace(p, v, fhir.NewString(""), !g.tolerance.EmptyStrings)
	name := p.name(0)
	switch {
	case dayPrefix.MatchString(v.Text) && !slices.Contains(freeText, name):
		g.replace(p, v, fhir.NewString(v.Text[:4]+"-02-30"+v.Text[len("2006-01-02"):]), true)
	case slices.Contains(boundCodes, name):
		g.replace(p, v, fhir.NewString("bogus"), true)
	case name == "reference" && strings.HasPrefix(v.Text, "#"):
		g.replace(p, v, fhir.NewString("#nowhere"), true)
	case name == "reference":
		isSubjectOfEntry := (p.name(1) == "subject" || p.name(1) == "patient") && p.name(2) == "resource" && p.name(3) == "entry"
		g.replace(p, v, fhir.NewString("urn:uuid:00000000-0000-4000-8000-00000000dead"), isSubjectOfEntry)
	}
}

// object adds the test cases that corrupt an object or its fields.
func (g *generator) object(v *fhir.Value, p place) {
	if kind := v.Get("resourceType").Str(); kind != "" {
		p.kind, p.top = kind, len(p.fields)
	}
	if v != g.root {
		g.replace(p, v, fhir.NewObject(), true)
		g.replace(p, v, fhir.NewString("text"), true)
	}
	extra := append(slices.Clip(v.Properties), fhir.Property{Name: "colour", Value: fhir.NewString("red")})
	g.all = append(g.all, g.damage(p.field("colour"), v, fhir.NewObject(extra...), "added", !g.tolerance.UnknownFields))
	if v.Get("start") != nil && v.Get("end") != nil && len(p.fields) > p.top {
		g.replace(p.field("end"), v.Get("end"), fhir.NewString("1899-12-31"), true)
	}
	isOfPatient := p.name(0) == "identifier" && (p.name(1) == "subject" || p.name(1) == "patient" || p.kind == "Patient" && len(p.fields) == p.top+1)
	if isOfPatient && v.Get("system").Str() == numberSystem && v.Get("value") != nil {
		g.numbers = append(g.numbers, g.damage(p.field("value"), v.Get("value"), fhir.NewString(otherNumber), "= another NHS number", true))
	}
	for i, field := range v.Properties {
		required := len(v.Properties) == 1 || field.Name == "resourceType" || field.Name == "url" && p.name(0) == "extension" ||
			len(p.fields) == p.top && slices.Contains(mandatory, p.kind+"."+field.Name)
		rest := slices.Delete(slices.Clone(v.Properties), i, i+1)
		g.all = append(g.all, g.damage(p.field(field.Name), v, fhir.NewObject(rest...), "removed", required))
		g.visit(field.Value, p.field(field.Name))
	}
}
