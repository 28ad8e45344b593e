package people

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// NumberSystem is the system of identifiers that are NHS numbers.
const NumberSystem = "https://fhir.nhs.uk/Id/nhs-number"

// Apply redacts a resource in place, at every depth:
//
//  1. A Patient keeps the elements that the patient's own record shows, and a RelatedPerson keeps only its id.
//  2. A reference to either keeps its target and loses its text.
//  3. Resources that only those referred to, such as the patient's practice, are removed.
//  4. Signatures are removed, because a caller could try addresses until one fits the signature.
//  5. Addresses, positions and contact details are removed by their data type. See [placeRemover] for the exceptions.
//  6. The removed details, and those that the patient's own record hides, are struck out of all texts, unless the
//     reader is one of the record's [Parties]. The patient's practice and dispensers are struck out of free texts.
//
// The resource is one record, such as a pointer or a document. Redact the entries of a list separately.
//
// A valid resource stays valid: Apply masks mandatory elements and leaves no empty object or array.
func (c *Redaction) Apply(resource *fhir.Value) {
	if c == nil {
		return
	}
	x := &redactor{named: c.security == Restricted, people: map[string]bool{}}
	if c.ownDetails != nil {
		own, _ := c.ownDetails()
		x.details = own.clone()
	}
	eachObject(resource, func(o *fhir.Value) {
		for _, holder := range [...]*fhir.Value{o, o.Get("resource")} {
			switch holder.Get("resourceType").Str() {
			case "Patient", "RelatedPerson":
				x.details.note(holder, x.named)
				x.people["#"+holder.Get("id").Str()] = true
				x.people[o.Get("fullUrl").Str()] = true
			}
		}
	})
	delete(x.people, "#")
	delete(x.people, "")
	carers := c.carers().in(resource) // before their resources are removed
	before := references(resource, map[string]bool{})
	x.cut(resource)
	for dropUnreferenced(resource, before, references(resource, map[string]bool{})) {
	}
	providers := removePlaces(resource, &x.details)
	if c.sparesTexts() {
		return
	}
	if c.source != nil {
		c.strikeSource(resource, carers)
	}
	carers.strikeFreeTexts(resource) // first, because such a name may contain the street or the town
	x.details.strike(resource, providers)
}

// redactor is the state of one call of [Redaction.Apply].
type redactor struct {
	// named is set if the patient's own record shows the name, date of birth, gender and death.
	named bool
	// people holds the local references to Patient and RelatedPerson resources.
	people  map[string]bool
	details details
}

// cut does steps 1, 2 and 4.
func (x *redactor) cut(v *fhir.Value) {
	eachObject(v, func(o *fhir.Value) {
		switch o.Get("resourceType").Str() {
		case "Patient":
			o.Properties = slices.DeleteFunc(o.Properties, func(p fhir.Property) bool { return !x.keeps(p.Name) })
			numbersOnly(o)
		case "RelatedPerson":
			o.Properties = slices.DeleteFunc(o.Properties, func(p fhir.Property) bool { return p.Name != "resourceType" && p.Name != "id" })
			o.Set("patient", Masked())
		}
		if x.refersToPerson(o) {
			bareReference(o)
		}
		if source := o.Get("sourcePatientInfo"); source != nil { // in any form of reference
			bareReference(source)
		}
		eachObject(o.Get("signature"), func(signature *fhir.Value) {
			if signature.Delete("data") {
				signature.Set("_data", Masked())
			}
		})
	})
}

// keeps reports whether an element of a Patient is kept. It is an allowlist, because other elements may contain
// anything.
func (x *redactor) keeps(member string) bool {
	switch member {
	case "resourceType", "id", "identifier":
		return true
	case "name", "birthDate", "gender", "deceasedBoolean", "deceasedDateTime":
		return x.named
	}
	return false
}

// bareReference reduces a reference to its target, and masks it if it had only text.
func bareReference(v *fhir.Value) {
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool {
		return p.Name != "reference" && p.Name != "type" && p.Name != "identifier"
	})
	numbersOnly(v)
	if v.Kind == fhir.KindObject && len(v.Properties) == 0 {
		*v = *Masked()
	}
}

// refersToPerson reports whether an object is a reference to a Patient or a RelatedPerson.
func (x *redactor) refersToPerson(v *fhir.Value) bool {
	if v.Get("resourceType") != nil {
		return false
	}
	name, kind := v.Get("reference").Str(), v.Get("type").Str()
	return x.people[name] || strings.Contains(name, "Patient/") || strings.Contains(name, "RelatedPerson/") || kind == "Patient" || kind == "RelatedPerson" ||
		v.Get("identifier").Get("system").Str() == NumberSystem
}

// numbersOnly removes all of a person's identifiers except the NHS number. The others name a local organisation.
func numbersOnly(v *fhir.Value) {
	ids := v.Get("identifier")
	if ids == nil {
		return
	}
	bare := func(id *fhir.Value) *fhir.Value {
		if id.Get("system").Str() != NumberSystem || id.Get("value") == nil {
			return nil
		}
		return fhir.NewObject(fhir.Property{Name: "system", Value: id.Get("system")}, fhir.Property{Name: "value", Value: id.Get("value")})
	}
	if ids.Kind != fhir.KindArray {
		if ids = bare(ids); ids == nil {
			v.Delete("identifier")
			return
		}
		v.Set("identifier", ids)
		return
	}
	kept := fhir.NewArray()
	for _, id := range ids.Items {
		if id = bare(id); id != nil {
			kept.Items = append(kept.Items, id)
		}
	}
	v.Set("identifier", kept)
	if len(kept.Items) == 0 {
		v.Delete("identifier")
	}
}

// eachObject calls do with every object in a value, outer ones first. do may change it.
func eachObject(v *fhir.Value, do func(*fhir.Value)) {
	if v == nil {
		return
	}
	if v.Kind == fhir.KindObject {
		do(v)
	}
	for _, item := range v.Items {
		eachObject(item, do)
	}
	for _, p := range v.Properties {
		eachObject(p.Value, do)
	}
}

// references adds the targets of all references in v to found.
func references(v *fhir.Value, found map[string]bool) map[string]bool {
	eachObject(v, func(o *fhir.Value) {
		if name := o.Get("reference").Str(); name != "" {
			found[name] = true
		}
	})
	return found
}

// dropUnreferenced removes the entries and contained resources that lost their last reference. It reports whether it
// removed any, in which case more may have lost theirs.
func dropUnreferenced(resource *fhir.Value, before, now map[string]bool) (dropped bool) {
	alone := func(names ...string) bool {
		lost := false
		for _, name := range names {
			if now[name] {
				return false
			}
			lost = lost || before[name]
		}
		return lost
	}
	eachObject(resource, func(o *fhir.Value) {
		for _, name := range [...]string{"entry", "contained"} {
			list := o.Get(name)
			if len(list.List()) == 0 {
				continue
			}
			kept := slices.DeleteFunc(list.Items, func(item *fhir.Value) bool {
				one := item
				if inner := item.Get("resource"); inner != nil {
					one = inner
				}
				id, kind := one.Get("id").Str(), one.Get("resourceType").Str()
				return kind != "Patient" && kind != "RelatedPerson" && alone(item.Get("fullUrl").Str(), kind+"/"+id, "#"+id)
			})
			dropped = dropped || len(kept) < len(list.Items)
			list.Items = kept
			if len(kept) == 0 {
				o.Delete(name)
			}
		}
	})
	return dropped
}
