package carry

import (
	"regexp"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/people"
)

var uuids = regexp.MustCompile(`(?i)[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)

// Rewrite removes the former identity from a resource of a FHIR release, in place and at every depth:
//
//   - A Patient gets the new identity, and a RelatedPerson keeps only its id.
//   - Former NHS numbers become the new one. Those of other people are replaced like any identifier.
//   - Each UUID becomes [Carrier.UUID] of it, so references within and between the copies still resolve. So does the
//     value of each identifier, unless it identifies an organisation, a practitioner or a product.
//   - Names, addresses, contact details and positions are removed, except those of organisations and practitioners.
//   - Signatures are removed, because they cover the former identity.
//   - Free text, narratives and attachments are withheld. Short structured texts, such as the display of a code or a
//     dosage, are withheld only if they mention the former identity.
//
// A valid resource stays valid. Call it once for each resource, and set the copy's own id afterwards.
func (c *Carrier) Rewrite(release *schema.Release, resource *fhir.Value) {
	rewriter{c, release}.resource(resource)
}

type rewriter struct {
	*Carrier
	release *schema.Release
}

func (w rewriter) resource(v *fhir.Value) {
	switch name := v.Get("resourceType").Str(); name {
	case "Patient", "RelatedPerson":
		w.person(v, name)
	default:
		w.object(v, w.release.Resource(name), isShared(name))
	}
}

// isShared reports whether a resource type describes something that many patients have in common.
func isShared(resourceType string) bool {
	switch resourceType {
	case "Organization", "Practitioner", "PractitionerRole", "HealthcareService", "Endpoint", "Medication", "Schedule", "Slot":
		return true
	}
	return false
}

// person replaces the content of a Patient or a RelatedPerson.
func (w rewriter) person(v *fhir.Value, resourceType string) {
	id := v.Get("id")
	*v = *fhir.Object("resourceType", resourceType)
	if id.Str() != "" {
		v.Set("id", fhir.NewString(w.link(id.Str())))
	}
	number := fhir.Object("system", people.NumberSystem, "value", string(w.To))
	if resourceType == "RelatedPerson" {
		v.Set("patient", fhir.Object("identifier", number))
		return
	}
	v.Set("identifier", fhir.Array(number))
	for _, name := range w.patient.Get("name").List() {
		if v.Get("name") == nil || name.Get("use").Str() == "usual" {
			v.Set("name", fhir.Array(name.Clone()))
		}
	}
	for _, name := range [...]string{"gender", "birthDate"} {
		if value := w.patient.Get(name); value != nil {
			v.Set(name, value.Clone())
		}
	}
}

// object rewrites a value of the complex type t, which is nil if the type is unknown. shared is set inside a resource
// for which isShared holds.
func (w rewriter) object(v *fhir.Value, t *schema.Type, shared bool) {
	if t == nil {
		w.unknown(v)
		return
	}
	if w.dataType(v, t.Name, shared) {
		return
	}
	for _, p := range v.Properties {
		at := t.Find(p.Name, -1)
		switch {
		case p.Name == "resourceType":
		case strings.HasPrefix(p.Name, "_"):
			each(p.Value, func(extras *fhir.Value) { w.object(extras, w.release.PrimitiveExtras(), shared) })
		case at < 0:
			w.unknown(p.Value)
		default:
			each(p.Value, func(item *fhir.Value) { w.element(item, t, &t.Elements[at], shared) })
		}
	}
}

// dataType applies the rule of a complex type, and reports whether that has dealt with all of its elements.
func (w rewriter) dataType(v *fhir.Value, name string, shared bool) (done bool) {
	switch name {
	case "HumanName", "Address", "ContactPoint":
		if !shared || w.former.mentionedIn(string(v.JSON())) {
			*v = *people.Masked()
		}
		return true
	case "Location":
		v.Delete("position")
	case "Attachment":
		*v = *fhir.Object("title", w.withhold("Attachment", v))
		return true
	case "Signature":
		for _, data := range [...]string{"data", "blob"} {
			if v.Delete(data) {
				v.Set("_"+data, people.Masked())
			}
		}
	case "Identifier":
		if value := v.Get("value"); value.Str() != "" && !uuids.MatchString(value.Text) {
			if n, _ := fhir.ReadNumber(value.Text); slices.Contains(w.former.numbers, n) {
				value.Text = string(w.To)
			} else if !shared && !isSharedSystem(v.Get("system").Str()) {
				// The hyphens are left out so that the rule for UUIDs does not replace the value again.
				value.Text = strings.ReplaceAll(w.UUID(value.Text), "-", "")
			}
		}
	}
	return false
}

// isSharedSystem reports whether a system identifies organisations, services, staff or products.
func isSharedSystem(system string) bool {
	system = strings.ToLower(system)
	return slices.ContainsFunc([]string{
		"/ods-", "/sds-", "/nhsspineasid", "/accredited-system", "/dos-service-id", "/gmc-", "/gmp-", "/nmc-", "/gphc-",
		"/hcpc-", "/din-", "/local-authority", "gs1.org",
	}, func(part string) bool { return strings.Contains(system, part) })
}

// element rewrites one value of the element e of the type t.
func (w rewriter) element(v *fhir.Value, t *schema.Type, e *schema.Element, shared bool) {
	name := t.Name + "." + e.Name
	switch {
	case e.Kind == schema.Resource:
		w.resource(v)
	case e.Kind == schema.Complex && v.Kind == fhir.KindObject:
		w.object(v, w.release.TypeOf(e), shared)
	case e.Kind == schema.Complex || v.Kind != fhir.KindString:
		w.unknown(v)
	case e.Kind == schema.XHTML:
		v.Text = Narrative(w.withhold(name, v))
	case e.Kind == schema.Base64:
		v.Text = "d2l0aGhlbGQ=" // "withheld"
	case e.Name == "id" || e.Kind == schema.ID || e.Kind == schema.URI || e.Kind == schema.UUID ||
		name == "Reference.reference" || name == "Identifier.value":
		if e.Name != "system" { // a code system may be named by a UUID
			v.Text = w.link(v.Text)
		}
	case e.Kind != schema.String && e.Kind != schema.Markdown:
	case !shared && !isStructured(name) || w.former.mentionedIn(v.Text):
		v.Text = w.withhold(name, v)
	}
}

// isStructured reports whether a string element holds a short value that safe care depends on, rather than prose.
func isStructured(element string) bool {
	switch element {
	case "Coding.display", "Coding.version", "CodeableConcept.text", "Quantity.unit", "Duration.unit", "Age.unit",
		"Count.unit", "Distance.unit", "Dosage.text", "Dosage.patientInstruction",
		"Composition.title", "Composition.Section.title", "Immunization.lotNumber",
		"Immunization.ProtocolApplied.doseNumberString", "Immunization.ProtocolApplied.seriesDosesString",
		"Observation.ReferenceRange.text", "Device.lotNumber", "Device.serialNumber", "Device.manufacturer",
		"Device.modelNumber", "Device.DeviceName.name", "Device.UdiCarrier.deviceIdentifier", "Device.UdiCarrier.carrierHRF":
		return true
	}
	return false
}

// link rewrites an ID or a URL.
func (w rewriter) link(text string) string {
	return uuids.ReplaceAllStringFunc(w.former.renumber(text, w.To), w.UUID)
}

// unknown withholds every string of a value that the schema does not describe.
func (w rewriter) unknown(v *fhir.Value) {
	if v.Str() != "" {
		v.Text = w.withhold("unknown element", v)
	}
	for _, item := range v.Items {
		w.unknown(item)
	}
	for _, p := range v.Properties {
		w.unknown(p.Value)
	}
}

// each calls fn for a single value, or for each item of an array.
func each(v *fhir.Value, fn func(*fhir.Value)) {
	if v.Kind != fhir.KindArray {
		fn(v)
	}
	for _, item := range v.Items {
		fn(item)
	}
}
