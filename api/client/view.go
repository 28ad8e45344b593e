package client

import (
	"encoding/json"
	"fmt"

	"github.com/tidwall/gjson"
)

const (
	nhsNumberSystem = "https://fhir.nhs.uk/Id/nhs-number"
	odsSystem       = "https://fhir.nhs.uk/Id/ods-organization-code"
	// extensionPrefix and codeSystemPrefix begin the URLs of the NHS's extensions and code systems.
	extensionPrefix  = "https://fhir.nhs.uk/StructureDefinition/"
	codeSystemPrefix = "https://fhir.nhs.uk/CodeSystem/"
)

// Coding is a code in a terminology, such as SNOMED CT.
type Coding struct {
	System  string `json:"system,omitempty"`
	Code    string `json:"code,omitempty"`
	Display string `json:"display,omitempty"`
}

// parseResource checks that data is a JSON resource of the given type. Its errors quote nothing from data.
func parseResource(data []byte, resourceType string) (gjson.Result, error) {
	if !json.Valid(data) { // gjson accepts a truncated document, and would report its missing fields as absent
		return gjson.Result{}, fmt.Errorf("client: the %s is not valid JSON", resourceType)
	}
	resource := gjson.ParseBytes(data)
	if !isResource(resource, resourceType) {
		return gjson.Result{}, fmt.Errorf("client: the resource is not of the type %s", resourceType)
	}
	return resource, nil
}

func isResource(v gjson.Result, resourceType string) bool {
	return v.Get("resourceType").Str == resourceType
}

// findItem returns the first item of a list that has the given string at a path.
func findItem(list gjson.Result, path, value string) gjson.Result {
	for _, item := range list.Array() {
		if item.Get(path).Str == value {
			return item
		}
	}
	return gjson.Result{}
}

// codingOf returns the first coding of a CodeableConcept. Its display defaults to the concept's text.
func codingOf(concept gjson.Result) Coding {
	first := concept.Get("coding.0")
	c := Coding{System: first.Get("system").Str, Code: first.Get("code").Str, Display: first.Get("display").Str}
	if c.Display == "" {
		c.Display = concept.Get("text").Str
	}
	return c
}

// stringsOf returns the strings of a list that are not empty.
func stringsOf(list gjson.Result) (all []string) {
	for _, item := range list.Array() {
		if item.Str != "" {
			all = append(all, item.Str)
		}
	}
	return all
}

// resolve returns the resource in a Bundle, or contained in container, to which a Reference points. It returns a
// Reference by identifier unchanged.
func resolve(reference, container, bundle gjson.Result) gjson.Result {
	switch target := reference.Get("reference").Str; {
	case target == "":
		return reference
	case target[0] == '#':
		return findItem(container.Get("contained"), "id", target[1:])
	default:
		return findItem(bundle.Get("entry"), "fullUrl", target).Get("resource")
	}
}

// identifierOf returns the value of the identifier with the given system, in a resource or a Reference.
func identifierOf(v gjson.Result, system string) string {
	return findItem(v.Get("identifier"), "system", system).Get("value").Str
}

// object is a JSON object under construction.
type object = map[string]any

func identifier(system, value string) object { return object{"system": system, "value": value} }

func concept(c Coding) object { return object{"coding": []Coding{c}} }

// raw returns the JSON text of a value.
func raw(v gjson.Result) json.RawMessage { return json.RawMessage(v.Raw) }
