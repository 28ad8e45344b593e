package synthea

import (
	"cmp"
	"errors"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

// unknownPostcode is the NHS pseudo-postcode for an unknown address.
const unknownPostcode = "ZZ99 3WZ"

var errNoPatient = errors.New("its patient is missing, was rejected or has an ambiguous id")

// patient holds an NHS number, and the JSON of the Patient that a vaccination record must contain.
type patient struct{ number, contained string }

// patients maps the IDs in the files to patients. The zero patient marks an ID that records must not refer to.
type patients map[string]patient

// add records a Patient that has its NHS number. It fails if the ID belongs to a patient with other details.
func (all patients) add(id string, resource *fhir.Value) error {
	number, valid := fhir.ReadNumber(resource.Get("id").Str())
	for _, other := range resource.Get("identifier").List() {
		if !valid && other.Get("system").Str() == people.NumberSystem {
			number, valid = fhir.ReadNumber(other.Get("value").Str())
		}
	}
	if !valid || id == "" {
		return nil // no record can refer to it
	}
	name := resource.Get("name").At(0)
	postcode := cmp.Or(resource.Get("address").At(0).Get("postalCode").Str(), unknownPostcode)
	contained := fhir.Object("resourceType", "Patient", "id", "patient",
		"identifier", fhir.Array(identifier(people.NumberSystem, string(number))),
		"name", fhir.Array(fhir.Object("family", name.Get("family"), "given", name.Get("given"))),
		"gender", resource.Get("gender"), "birthDate", resource.Get("birthDate"),
		"address", fhir.Array(fhir.Object("postalCode", postcode)))
	p := patient{strings.Clone(string(number)), string(contained.JSON())} // the clone does not retain the resource
	if earlier, found := all[id]; found && earlier != p {
		all[id] = patient{}
		return errors.New("an earlier Patient with the same id has other details, or was rejected")
	}
	all[id] = p
	return nil
}

// find returns the patient of a Reference. In Synthea's bundles, an entry's URN is made from its resource's ID.
func (all patients) find(reference *fhir.Value) (p patient, found bool) {
	for _, prefix := range []string{"Patient/", "urn:uuid:"} {
		if id, ok := strings.CutPrefix(reference.Get("reference").Str(), prefix); ok {
			p = all[id]
		}
	}
	return p, p.number != ""
}
