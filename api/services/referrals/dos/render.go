package dos

import (
	"slices"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
)

// entryOf renders a match, whose resource it modifies. If public is set, it leaves out what is meant for staff.
func entryOf(m Match, public bool) fhir.Entry {
	resource := m.Resource
	if public {
		resource = publicView(resource)
	}
	validate.DropActiveNarratives(resource) // earlier releases stored them
	// A provider may have saved a search result, with the capacity of that time.
	extensions := slices.DeleteFunc(items(resource.Get("extension")), func(e *fhir.Value) bool {
		return e.Get("url").Str() == capacityExtension
	})
	extensions = append(extensions, fhir.Object("url", capacityExtension, "valueCode", m.Capacity))
	resource.Set("extension", fhir.NewArray(extensions...))
	entry := fhir.Entry{Mode: "match", Value: resource}
	if m.HasDistance {
		km := &fhir.Value{Kind: fhir.KindNumber, Text: strconv.FormatFloat(m.KM, 'f', 1, 64)}
		entry.SearchExtensions = fhir.Array(fhir.Object(
			"url", "http://hl7.org/fhir/StructureDefinition/location-distance",
			"valueDistance", fhir.Object("value", km, "unit", "km", "system", "http://unitsofmeasure.org", "code", "km")))
	}
	return entry
}

// publicView returns the parts of a service that patients and proxies may see.
func publicView(resource *fhir.Value) *fhir.Value {
	view := pick(resource, "resourceType", "id", "identifier", "providedBy", "type", "specialty", "name",
		"availableTime", "notAvailable")
	if ages := extensionOf(resource, ageExtension); ages != nil {
		view.Set("extension", fhir.Array(pick(ages, "url", "valueRange")))
	}
	if location := locationOf(resource); location != nil {
		view.Set("contained", fhir.Array(pick(location, "resourceType", "id", "address", "position")))
		if id := location.Get("id").Str(); id != "" { // FHIR requires a reference to a contained resource
			view.Set("location", fhir.Array(fhir.Object("reference", "#"+id)))
		}
	}
	var contacts []*fhir.Value
	for _, contact := range items(resource.Get("telecom")) {
		if isPublic(contact) {
			contact = pick(contact, "system", "value", "use", "rank", "period")
			contact.Set("extension", fhir.Array(fhir.Object("url", publicExtension, "valueBoolean", true)))
			contacts = append(contacts, contact)
		}
	}
	if contacts != nil {
		view.Set("telecom", fhir.NewArray(contacts...))
	}
	return view
}

// isPublic reports whether a contact is marked as public, by Vertebra's extension or as in the national directory.
func isPublic(contact *fhir.Value) bool {
	return isTrue(extensionOf(contact, publicExtension).Get("valueBoolean")) ||
		extensionOf(contact, commentExtension).Get("valueString").Str() == "Public"
}

// pick copies the named fields of an object, without the extensions inside them, which could hold anything.
func pick(from *fhir.Value, names ...string) *fhir.Value {
	picked := fhir.NewObject()
	for _, name := range names {
		if v := from.Get(name); v != nil {
			picked.Set(name, v.Clone())
		}
	}
	dropExtensions(picked)
	return picked
}

// dropExtensions removes all extensions from v, and reports whether it is then an empty object or array.
func dropExtensions(v *fhir.Value) (empty bool) {
	v.Items = slices.DeleteFunc(v.Items, dropExtensions)
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool {
		return p.Name == "extension" || p.Name == "modifierExtension" || dropExtensions(p.Value)
	})
	return (v.Kind == fhir.KindObject || v.Kind == fhir.KindArray) && len(v.Items)+len(v.Properties) == 0
}
