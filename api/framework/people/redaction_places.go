package people

import (
	"slices"
	"strings"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// placeField describes the fields of one name whose data type locates a person.
type placeField struct {
	// isContact is set for a ContactPoint, and unset for an Address or a position.
	isContact bool
	// isChoice is set for a form of a choice, such as valueAddress. The choice may be mandatory.
	isChoice bool
}

// placeFields returns the fields of those types in every release. The key is the name alone, so that they are also
// found below unknown elements, which earlier releases stored unchecked. A name that also has another complex type, as
// "contact" has, is left out; TestEveryPlaceInTheSchemaIsRemoved shows that this spares no address or position.
var placeFields = sync.OnceValue(func() map[string]placeField {
	fields, ambiguous := map[string]placeField{}, map[string]bool{}
	for _, release := range [...]*schema.Release{schema.R4, schema.STU3} {
		for _, t := range release.Types {
			for i := range t.Elements {
				e := &t.Elements[i]
				if e.Kind != schema.Complex {
					continue
				}
				switch name := release.TypeOf(e).Name; name {
				case "Address", "Location.Position", "ContactPoint":
					fields[e.Name] = placeField{isContact: name == "ContactPoint", isChoice: e.Choice() != ""}
				default:
					ambiguous[e.Name] = true
				}
			}
		}
	}
	for name := range ambiguous {
		delete(fields, name)
	}
	return fields
})

// involvement is the part that a provider, such as an organisation or a practitioner, has in a record.
type involvement uint8

const (
	// uninvolved providers are only mentioned, as the care home of a visit is.
	uninvolved involvement = iota
	// involved providers requested, received or carried out something. Readers may need to contact them.
	involved
	// writing providers wrote or hold the record.
	writing
)

// involvementBy returns the involvement of the providers to which a field of a resource refers.
func involvementBy(resourceType, field string) involvement {
	switch resourceType + "." + field {
	case "Composition.author", "Composition.custodian", "DocumentReference.author", "DocumentReference.custodian",
		"MessageHeader.author", "MessageHeader.sender", "MedicationRequest.requester", "MedicationDispense.performer",
		"DiagnosticReport.performer", "Claim.provider":
		return writing
	case "MessageHeader.destination", "MessageHeader.receiver", "MessageHeader.responsible", "MessageHeader.enterer",
		"Composition.attester", "ServiceRequest.requester", "ServiceRequest.performer", "Appointment.participant",
		"MedicationRequest.dispenseRequest", "MedicationRequest.extension", "DiagnosticReport.resultsInterpreter",
		"RequestGroup.author", "RequestGroup.action", "Task.requester", "Task.owner", "Provenance.agent":
		return involved
	}
	return uninvolved
}

func isProvider(resourceType string) bool {
	switch resourceType {
	case "Organization", "HealthcareService", "Practitioner", "PractitionerRole":
		return true
	}
	return false
}

// placeRemover removes the places from one record:
//
//   - Addresses and positions are removed, except the address of a provider that wrote the record.
//   - Contact details are removed, except those of a provider that is involved in it.
//   - A Location keeps only its id. So does an organisation or a service that is not involved.
//   - A reference to any of those keeps its target, and loses its text and its identifier.
type placeRemover struct {
	targets   map[target]located
	providers map[*fhir.Value]involvement
	// details collects what is removed.
	details *details
}

// target is what a reference says. container is set only for a local reference, such as "#1".
type target struct {
	container *fhir.Value
	name      string
}

// located is a resource, with the resource in which its local references are resolved.
type located struct{ resource, container *fhir.Value }

// removePlaces removes the places from a record and adds them to d. It returns the providers that are involved.
func removePlaces(resource *fhir.Value, d *details) map[*fhir.Value]involvement {
	r := placeRemover{targets: map[target]located{}, providers: map[*fhir.Value]involvement{}, details: d}
	for _, one := range r.index(nil, resource, "", nil) {
		resourceType := one.resource.Get("resourceType").Str()
		for _, p := range one.resource.Properties {
			if level := involvementBy(resourceType, p.Name); level != uninvolved {
				r.involve(p.Value, one.container, level)
			}
		}
	}
	r.remove(resource, resource, uninvolved)
	return r.providers
}

// index adds a resource and those inside it to the targets, and appends them to all. container is nil unless the
// resource is contained.
func (r *placeRemover) index(all []located, resource *fhir.Value, fullURL string, container *fhir.Value) []located {
	if resource == nil {
		return all
	}
	id, one := resource.Get("id").Str(), located{resource, container}
	if container != nil {
		r.targets[target{container, "#" + id}] = one
	} else {
		one.container = resource
		r.targets[target{name: fullURL}] = one
		r.targets[target{name: resource.Get("resourceType").Str() + "/" + id}] = one
	}
	all = append(all, one)
	for _, contained := range resource.Get("contained").List() {
		all = r.index(all, contained, "", one.container)
	}
	for _, entry := range resource.Get("entry").List() {
		all = r.index(all, entry.Get("resource"), entry.Get("fullUrl").Str(), nil)
	}
	return all
}

// resolve returns the resource to which an object refers, or the zero value.
func (r *placeRemover) resolve(reference, container *fhir.Value) located {
	switch name := reference.Get("reference").Str(); {
	case name == "":
		return located{}
	case name[0] == '#':
		return r.targets[target{container, name}]
	default:
		return r.targets[target{name: name}]
	}
}

// involve raises the involvement of the providers to which v refers, and of those that they belong to.
func (r *placeRemover) involve(v, container *fhir.Value, level involvement) {
	eachObject(v, func(reference *fhir.Value) {
		to := r.resolve(reference, container)
		if !isProvider(to.resource.Get("resourceType").Str()) || r.providers[to.resource] >= level {
			return
		}
		r.providers[to.resource] = level
		for _, name := range [...]string{"practitioner", "organization", "healthcareService", "providedBy", "partOf"} {
			r.involve(to.resource.Get(name), to.container, level)
		}
	})
}

// isPlace reports whether a resource is reduced to its id.
func (r *placeRemover) isPlace(resource *fhir.Value) bool {
	switch resource.Get("resourceType").Str() {
	case "Location":
		return true
	case "Organization", "HealthcareService":
		return r.providers[resource] == uninvolved
	}
	return false
}

// remove removes the places below v. level is the involvement of the resource that v is part of.
func (r *placeRemover) remove(v, container *fhir.Value, level involvement) {
	for _, item := range v.Items {
		r.remove(item, container, level)
	}
	if len(v.Properties) == 0 {
		return
	}
	if v.Get("resourceType") != nil {
		level = r.providers[v]
	}
	switch {
	case r.isPlace(v):
		r.reduce(v)
		return
	case r.refersToPlace(v, container):
		r.bare(v)
		return
	case isPositionExtension(v):
		*v = *fhir.Object("url", v.Get("url"), "extension", Masked().Get("extension"))
		return
	}
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool {
		field, isPlace := placeFields()[p.Name]
		switch {
		case p.Name == "resource": // an entry has local references of its own
			r.remove(p.Value, p.Value, level)
		case isPlace && isComplex(p.Value):
			if level == writing || level == involved && field.isContact {
				return false
			}
			r.details.noteTexts(p.Value)
			if !field.isChoice {
				return true
			}
			*p.Value = *Masked()
		case namesPlace(p.Name):
			for _, item := range append([]*fhir.Value{p.Value}, p.Value.Items...) {
				if isReference(item) && r.providers[r.resolve(item, container).resource] == uninvolved {
					r.bare(item)
				}
			}
			fallthrough
		default:
			r.remove(p.Value, container, level)
		}
		return false
	})
	if len(v.Properties) == 0 {
		*v = *Masked()
	}
}

// reduce removes everything but the id from a place.
func (r *placeRemover) reduce(place *fhir.Value) {
	r.details.notePlaces(place)
	*place = *fhir.Object("resourceType", place.Get("resourceType"), "id", place.Get("id"),
		"extension", Masked().Get("extension"))
}

// bare reduces a reference to its target, and masks it if it has none.
func (r *placeRemover) bare(reference *fhir.Value) {
	r.details.add(reference.Get("display").Str())
	if name := reference.Get("reference"); name != nil {
		*reference = *fhir.Object("reference", name)
	} else {
		*reference = *Masked()
	}
}

func (r *placeRemover) refersToPlace(v, container *fhir.Value) bool {
	return isReference(v) && (v.Get("type").Str() == "Location" || strings.Contains(v.Get("reference").Str(), "Location/") ||
		r.isPlace(r.resolve(v, container).resource))
}

// namesPlace reports whether the references in a field always lead to the place of care. The schema does not have the
// targets of references.
func namesPlace(field string) bool {
	switch field {
	case "location", "locationReference", "origin", "destination", "serviceProvider", "facility", "coverageArea":
		return true
	}
	return false
}

// isReference reports whether v is an object with no fields but those of a Reference.
func isReference(v *fhir.Value) bool {
	return len(v.Properties) > 0 && !slices.ContainsFunc(v.Properties, func(p fhir.Property) bool {
		switch strings.TrimPrefix(p.Name, "_") {
		case "id", "extension", "reference", "type", "identifier", "display":
			return false
		}
		return true
	})
}

// isComplex reports whether v is an object or a list of objects. The address of an Endpoint, for example, is not.
func isComplex(v *fhir.Value) bool {
	return v.Kind == fhir.KindObject || slices.ContainsFunc(v.Items, isComplex)
}

// isPositionExtension reports whether v is an extension that holds coordinates, for which FHIR has no data type.
func isPositionExtension(v *fhir.Value) bool {
	url := strings.ToLower(v.Get("url").Str())
	name := url[strings.LastIndexByte(url, '/')+1:]
	isExtension := slices.ContainsFunc(v.Properties, func(p fhir.Property) bool {
		return p.Name == "extension" || strings.HasPrefix(p.Name, "value")
	})
	return name != "" && isExtension && slices.ContainsFunc([]string{
		"geolocation", "geojson", "latitude", "longitude", "coordinates", "easting", "northing", "what3words", "uprn",
	}, func(word string) bool { return strings.Contains(name, word) })
}
