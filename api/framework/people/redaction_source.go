package people

import (
	"slices"

	"vertebra/api/fhir"
)

// organisationSystem is the system of identifiers that are ODS codes.
const organisationSystem = "https://fhir.nhs.uk/Id/ods-organization-code"

// DerivedFrom returns the redaction for a resource that was built from parts of source, which may be nil. The resource
// loses the details that the people in source would lose. It also loses the name and code of every organisation in
// either, in any element. source is not modified.
func (c *Redaction) DerivedFrom(source *fhir.Value) *Redaction {
	if c == nil || source == nil {
		return c
	}
	copied := *c
	copied.source = source
	return &copied
}

// strikeSource strikes the details of [Redaction.DerivedFrom] out of a resource. It adds them to a copy of known, the
// details of the patient's carers.
func (c *Redaction) strikeSource(resource *fhir.Value, known details) {
	organisations, persons := known.clone(), details{}
	eachObject(resource, organisations.noteOrganisation)
	eachObject(c.source, func(o *fhir.Value) {
		organisations.noteOrganisation(o)
		if kind := o.Get("resourceType").Str(); kind == "Patient" || kind == "RelatedPerson" {
			persons.note(o, c.security == Restricted)
		}
	})
	organisations.strike(resource, nil) // first, because such a name may contain the street or the town
	persons.strike(resource, nil)
}

// noteOrganisation adds the name and the ODS code of o, if it is an Organization or a reference to one.
func (d *details) noteOrganisation(o *fhir.Value) {
	if o.Get("resourceType").Str() == "Organization" {
		d.add(o.Get("name").Str())
	}
	identifiers := o.Get("identifier")
	for _, id := range append(slices.Clip(identifiers.List()), identifiers) {
		if id.Get("system").Str() == organisationSystem {
			d.add(id.Get("value").Str())
			d.add(o.Get("display").Str())
		}
	}
}
