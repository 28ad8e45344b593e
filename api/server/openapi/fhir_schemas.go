package openapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"vertebra/api/fhir/schema"
)

const (
	// stu3Prefix starts the schema names of STU3. Those of R4 have no prefix.
	stu3Prefix = "STU3"
	// anyResource is the union of all resources, which a client narrows by resourceType.
	anyResource = "AnyResource"
	// otherResource is the alternative of anyResource for the types that have no schema of their own.
	otherResource = "OtherResource"
)

// addFHIRSchemas renders the resources that the routes and the service files name, and the types that they need.
func (d *description) addFHIRSchemas() error {
	names := slices.Clone(d.nested)
	for _, r := range d.routes {
		names = append(names, r.Reads.alternatives()...)
		names = append(names, r.Refuses.alternatives()...)
		for _, status := range r.statuses {
			names = append(names, r.response(status).alternatives()...)
		}
	}
	for prefix, release := range map[string]*schema.Release{"": schema.R4, stu3Prefix: schema.STU3} {
		f := fhirSchemas{release, prefix, object{}}
		f.addResources(names)
		for name := range f.rendered {
			if d.schemas[name] != nil {
				return fmt.Errorf("the schema %s has the name of a FHIR type", name)
			}
		}
		maps.Copy(d.schemas, f.rendered)
	}
	return nil
}

// fhirSchemas renders the types of one FHIR release.
//
// Objects are open, which covers fields such as _birthDate. Only resourceType is required, because several services
// accept and return resources without fields that FHIR makes mandatory.
type fhirSchemas struct {
	release  *schema.Release
	prefix   string
	rendered object
}

// addResources renders the release's resources that are among names, and the union of all its resources.
func (f fhirSchemas) addResources(names []string) {
	var union, others []string
	for i := range f.release.Types {
		switch t := &f.release.Types[i]; {
		case !t.Resource:
		case slices.Contains(names, f.prefix+t.Name):
			union = append(union, f.add(t))
		default:
			others = append(others, t.Name)
		}
	}
	f.rendered[f.prefix+otherResource] = openObject(object{"id": object{"type": "string"}}, others)
	f.rendered[f.prefix+anyResource] = oneOf(definitions, append(union, f.prefix+otherResource))
}

// add renders a type unless it has been rendered already, and returns the name of its schema.
func (f fhirSchemas) add(t *schema.Type) string {
	name := f.prefix + strings.ReplaceAll(t.Name, ".", "_")
	if f.rendered[name] != nil {
		return name
	}
	var resourceTypes []string
	if t.Resource {
		resourceTypes = []string{t.Name}
	}
	properties := object{}
	f.rendered[name] = openObject(properties, resourceTypes) // before the elements, which may refer to it
	for i := range t.Elements {
		e := &t.Elements[i]
		value := f.value(e)
		if t.Name == "OperationOutcome.Issue" && e.Name == "code" { // the national APIs have codes of their own
			delete(value, "enum")
		}
		if e.Repeats {
			value = object{"type": "array", "items": value}
		}
		properties[e.Name] = value
	}
	return name
}

// value returns the schema of one value of an element.
func (f fhirSchemas) value(e *schema.Element) object {
	switch {
	case e.Kind == schema.Complex:
		return object{"$ref": definitions + f.add(f.release.TypeOf(e))}
	case e.Kind == schema.Resource:
		return object{"$ref": definitions + f.prefix + anyResource}
	case e.Kind == schema.Boolean:
		return object{"type": "boolean"}
	case e.Kind == schema.Decimal:
		return object{"type": "number"}
	case e.Kind.IsNumber():
		return object{"type": "integer"}
	case len(f.release.Codes(e)) > 0:
		return object{"type": "string", "enum": f.release.Codes(e)}
	}
	return object{"type": "string"}
}

// openObject returns the schema of an object. If there are resourceTypes, it adds that field to properties.
func openObject(properties object, resourceTypes []string) object {
	o := object{"type": "object", "additionalProperties": true, "properties": properties}
	if len(resourceTypes) > 0 {
		properties["resourceType"] = object{"type": "string", "enum": resourceTypes}
		o["required"] = []string{"resourceType"}
	}
	return o
}
