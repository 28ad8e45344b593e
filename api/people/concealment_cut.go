package people

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// NumberSystem is the system of identifiers that are NHS numbers.
const NumberSystem = "https://fhir.nhs.uk/Id/nhs-number"

// Cut takes from a resource what is concealed, whatever contains it:
//
//  1. a Patient keeps the members that the own record shows, a RelatedPerson its id alone
//  2. a reference to either keeps what it refers to, and no text
//  3. what only those referred to, such as the person's practice, goes with them
//  4. a signature goes: it is over the details, and whoever has it can try addresses until one fits
//  5. what was cut, and what the own record hides, is struck out of all texts
func (c *Concealment) Cut(resource *fhir.Value) {
	if c == nil {
		return
	}
	x := &cutting{named: c.security == Restricted, people: map[string]bool{}}
	for _, body := range c.own {
		if own, err := fhir.ParseJSON(body); err == nil {
			x.details.note(own, x.named)
		}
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
	before := references(resource, map[string]bool{})
	x.cut(resource)
	for dropUnreferenced(resource, before, references(resource, map[string]bool{})) {
	}
	x.details.strike(resource)
}

// cutting is one Cut on its way.
type cutting struct {
	// named: the person's own record shows name, date of birth, gender and death.
	named bool
	// people are the names by which the resource refers to Patients and RelatedPersons in it.
	people  map[string]bool
	details details
}

// cut does steps 1, 2 and 4.
func (x *cutting) cut(v *fhir.Value) {
	eachObject(v, func(o *fhir.Value) {
		switch o.Get("resourceType").Str() {
		case "Patient":
			o.Properties = slices.DeleteFunc(o.Properties, func(p fhir.Property) bool { return !x.keeps(p.Name) })
			numbersOnly(o)
		case "RelatedPerson":
			o.Properties = slices.DeleteFunc(o.Properties, func(p fhir.Property) bool { return p.Name != "resourceType" && p.Name != "id" })
		}
		if x.refersToPerson(o) {
			bareReference(o)
		}
		if source := o.Get("sourcePatientInfo"); source != nil { // whatever it refers by
			bareReference(source)
		}
		eachObject(o.Get("signature"), func(signature *fhir.Value) {
			if signature.Delete("data") {
				signature.Set("_data", fhir.NewObject(fhir.Property{Name: "extension", Value: fhir.NewArray(fhir.NewObject(
					fhir.Property{Name: "url", Value: fhir.NewString("http://hl7.org/fhir/StructureDefinition/data-absent-reason")},
					fhir.Property{Name: "valueCode", Value: fhir.NewString("masked")}))}))
			}
		})
	})
}

// keeps reports whether a member of a Patient may be left in a copy. A copy is written by others: what is not named here may
// say anything, and is cut.
func (x *cutting) keeps(member string) bool {
	switch member {
	case "resourceType", "id", "identifier":
		return true
	case "name", "birthDate", "gender", "deceasedBoolean", "deceasedDateTime":
		return x.named
	}
	return false
}

func bareReference(v *fhir.Value) {
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool {
		return p.Name != "reference" && p.Name != "type" && p.Name != "identifier"
	})
	numbersOnly(v)
}

// refersToPerson reports whether an object is a reference to a Patient or a RelatedPerson.
func (x *cutting) refersToPerson(v *fhir.Value) bool {
	if v.Get("resourceType") != nil {
		return false
	}
	name, kind := v.Get("reference").Str(), v.Get("type").Str()
	return x.people[name] || strings.Contains(name, "Patient/") || strings.Contains(name, "RelatedPerson/") || kind == "Patient" || kind == "RelatedPerson" ||
		v.Get("identifier").Get("system").Str() == NumberSystem
}

// numbersOnly leaves of the identifiers of a person the NHS number: others are of an organisation near them.
func numbersOnly(v *fhir.Value) {
	ids := v.Get("identifier")
	if ids == nil {
		return
	}
	bare := func(id *fhir.Value) *fhir.Value {
		if id.Get("system").Str() != NumberSystem {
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
		if id = bare(id); id != nil && id.Get("value") != nil {
			kept.Items = append(kept.Items, id)
		}
	}
	if v.Set("identifier", kept); len(kept.Items) == 0 {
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

// references adds to found what a resource refers to.
func references(v *fhir.Value, found map[string]bool) map[string]bool {
	eachObject(v, func(o *fhir.Value) {
		if name := o.Get("reference").Str(); name != "" {
			found[name] = true
		}
	})
	return found
}

// dropUnreferenced takes out what was referred to before and is not now, and reports whether there was any: it may have
// referred to more.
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
		for _, list := range [...]*fhir.Value{o.Get("entry"), o.Get("contained")} {
			if list == nil {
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
		}
	})
	return dropped
}
