package results

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/rest"
)

const (
	maxDocumentBytes = 900 << 10
	basedOnExtension = "http://hl7.eu/fhir/StructureDefinition/composition-basedOn-order-or-requisition"
)

// contentRules accept the minimal resources that laboratories' clients send.
var contentRules = validate.Rules{Release: schema.R4, Incomplete: true}

// document is a valid Bundle from a laboratory.
type document struct {
	bundle  *fhir.Value
	patient fhir.Number
	// requester is the ODS code of the organisation that ordered the test.
	requester string
}

// parseDocument validates a request body. The order and the texts of its errors are those of the national API.
func parseDocument(body []byte) (d document, err error) {
	if err := rest.CheckSize(body, maxDocumentBytes); err != nil {
		return d, err
	}
	switch d.bundle, err = fhir.ParseJSON(body); {
	case len(bytes.TrimSpace(body)) == 0:
		return d, rest.Invalid("Resources must be provided as a bundle of type 'document'")
	case err != nil:
		return d, rest.Invalid("Invalid payload provided.")
	case d.bundle.Get("id") != nil:
		return d, rest.Invalid("Bundles cannot be defined with an existing ID")
	case d.bundle.Get("resourceType").Str() != "Bundle" || d.bundle.Get("type").Str() != "document":
		return d, rest.Invalid("Resource must be a bundle of type 'document'")
	}
	for _, required := range []string{"a ServiceRequest", "a PractitionerRole", "an Organization"} {
		if _, resourceType, _ := strings.Cut(required, " "); resourcesOf(d.bundle, resourceType) == nil {
			return d, rest.Invalid("Document must include " + required + " resource")
		}
	}
	compositions := resourcesOf(d.bundle, "Composition")
	if len(compositions) != 1 {
		return d, rest.Invalid("Document must include a single Composition resource")
	}
	if d.requester, err = d.findRequester(compositions[0]); err != nil {
		return d, err
	}
	if d.patient, err = rest.ParseNumber(rest.Token(compositions[0].Get("subject").Get("identifier")), ""); err != nil {
		return d, rest.Invalid("Composition does not define a valid subject identifier")
	}
	if faults := contentRules.Check(d.bundle); faults != nil {
		return d, faults.Attach(rest.Error(400, "invalid", faults[0].String()))
	}
	return d, nil
}

func resourcesOf(bundle *fhir.Value, resourceType string) (found []*fhir.Value) {
	for _, entry := range bundle.Get("entry").List() {
		if resource := entry.Get("resource"); resource.Get("resourceType").Str() == resourceType {
			found = append(found, resource)
		}
	}
	return found
}

func (d document) isWithdrawal() bool { return statusOf(d.bundle) == "entered-in-error" }

// subject returns the Patient that the document is about, or nil if it has none, or several that could be meant.
func (d document) subject() *fhir.Value {
	reference := resourcesOf(d.bundle, "Composition")[0].Get("subject").Get("reference").Str()
	for _, entry := range d.bundle.Get("entry").List() {
		resource := entry.Get("resource")
		isNamed := reference == entry.Get("fullUrl").Str() || reference == "Patient/"+resource.Get("id").Str()
		if reference != "" && isNamed && resource.Get("resourceType").Str() == "Patient" {
			return resource
		}
	}
	patients := resourcesOf(d.bundle, "Patient")
	for _, patient := range patients {
		if len(patients) == 1 || matching.DetailsOf(patient).Number == d.patient {
			return patient
		}
	}
	return nil
}

// findRequester follows the references from the Composition to the ODS code of the requesting organisation.
func (d document) findRequester(composition *fhir.Value) (string, error) {
	var at *fhir.Value
	for _, extension := range composition.Get("extension").List() {
		if extension.Get("url").Str() == basedOnExtension {
			at = cmp.Or(at, extension)
		}
	}
	entries := d.bundle.Get("entry").List()
	for _, step := range [...]struct{ element, target, ifMissing string }{
		{"valueReference", "ServiceRequest", "Composition does not define a valid basedOn-order-or-requisition extension"},
		{"requester", "PractitionerRole", "ServiceRequest does not define a valid requester"},
		{"organization", "Organization", "PractitionerRole does not define a valid organization"},
	} {
		reference := at.Get(step.element).Get("reference").Str()
		if reference == "" {
			return "", rest.Invalid(step.ifMissing)
		}
		i := slices.IndexFunc(entries, func(e *fhir.Value) bool {
			return e.Get("fullUrl").Str() == reference && e.Get("resource").Get("resourceType").Str() == step.target
		})
		if i < 0 {
			return "", rest.Invalid(step.target + " resource not found with provided reference. Provided reference: " +
				fhir.Truncate(reference))
		}
		at = entries[i].Get("resource")
	}
	var codes []string
	for _, identifier := range at.Get("identifier").List() {
		if identifier.Get("system").Str() == rest.OrganisationSystem {
			codes = append(codes, strings.TrimSpace(identifier.Get("value").Str()))
		}
	}
	const maxCodeBytes = 64
	if len(codes) != 1 || codes[0] == "" || len(codes[0]) > maxCodeBytes {
		return "", rest.Invalid("Organization must have exactly one identifier that is an ODS code")
	}
	return codes[0], nil
}
