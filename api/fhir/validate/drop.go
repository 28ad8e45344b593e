package validate

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// DropUnknown removes the fields that FHIR does not define from a parsed resource, along with the objects and lists
// that held nothing else. It is for services that tolerate such fields. It leaves every other fault in place.
func DropUnknown(release *schema.Release, resource *fhir.Value) {
	if t := release.Resource(resource.Get("resourceType").Str()); t != nil {
		dropFromObject(release, t, resource)
	}
}

// dropFromObject removes the unknown fields from an object of type t, and reports whether that emptied the object.
func dropFromObject(release *schema.Release, t *schema.Type, v *fhir.Value) (emptied bool) {
	had := len(v.Properties)
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool {
		at, isExtras := findField(t, p.Name, -1)
		if at < 0 {
			return !t.Resource || p.Name != "resourceType"
		}
		drop := func(item *fhir.Value) (emptied bool) {
			switch e := &t.Elements[at]; {
			case isExtras:
				return dropFromObject(release, release.PrimitiveExtras(), item)
			case e.Kind == schema.Complex:
				return dropFromObject(release, release.TypeOf(e), item)
			case e.Kind == schema.Resource:
				DropUnknown(release, item)
			}
			return false
		}
		if len(p.Value.Items) == 0 {
			return drop(p.Value)
		}
		p.Value.Items = slices.DeleteFunc(p.Value.Items, drop)
		return len(p.Value.Items) == 0
	})
	return had > 0 && len(v.Properties) == 0
}

// DropEmptyStrings removes the fields and items that [Rules.EmptyStrings] treats as absent.
func DropEmptyStrings(v *fhir.Value) {
	drop := func(child *fhir.Value) bool {
		blank := isBlank(child, 0)
		if !blank {
			DropEmptyStrings(child)
		}
		return blank
	}
	v.Items = slices.DeleteFunc(v.Items, drop)
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool { return drop(p.Value) })
}
