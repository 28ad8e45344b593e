package openapi

import (
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/tidwall/gjson"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

const generated = `{"tags":[{"name":"Recalls"},{"name":"Streams"}],"paths":{"/recalls/{id}":{
	"put":{"operationId":"Recalls_Store","tags":["Recalls"],"summary":"Store one. It replaces\nthe last.","responses":{"200":{}},
		"parameters":[{"name":"id","in":"path","required":true},{"name":"body","in":"body"},{"name":"Authorization","in":"header"}]},
	"get":{"operationId":"Recalls_Read","tags":["Recalls"],"responses":{"200":{}},"parameters":[{"name":"on","in":"query","type":"array"}]}}}}`

func TestServiceFileOverlay(t *testing.T) {
	const put, get = "paths./recalls/{id}.put.", "paths./recalls/{id}.get."
	for name, test := range map[string]struct {
		file string
		// swagger and openAPI3 map paths to the expected JSON, or to "" if absent.
		swagger, openAPI3 map[string]string
		refusal           string
	}{
		"a service without a file": {
			swagger: map[string]string{put + "consumes": `["application/fhir+json"]`, get + "parameters.0.collectionFormat": `"multi"`},
			openAPI3: map[string]string{
				put + "summary": `"Store one."`, put + "description": `"It replaces the last."`, put + "security": `[{"bearer":[]}]`,
				put + "parameters.#.name": `["id"]`, put + "responses.@keys": `["200","4XX","default"]`,
				get + "requestBody": "", get + "parameters.0.schema.type": `"array"`, "tags.#.name": `["Recalls"]`,
			},
		},
		"types in their order, and an example of the day": {
			file: "tags: {Recalls: R}\ndefaults: {reads: {types: [text/z, text/a]}}\n" +
				`examples: [{name: e, operation: Store, status: 201, parameters: {id: "7"}, body: '{"z": "{{today}}", "a": 1}'}]`,
			swagger: map[string]string{put + "consumes": `["text/z","text/a"]`, put + "responses.@keys": `["201","default"]`, get + "consumes": ""},
			openAPI3: map[string]string{
				put + "requestBody.content.@keys": `["text/z","text/a"]`, "components.examples.e.value": `{"z":"2030-01-02","a":1}`,
				put + "parameters.0.examples.e.value": `"7"`,
			},
		},
		"a signature": {
			file: "tags: {Recalls: R}\nnested: [Flag]\n" +
				"signatures: {Store: {request: STU3Consent, statuses: {201: Patient}}, Read: {response: Bundle | Task, required: [on]}}",
			swagger: map[string]string{get + "responses.200.schema.$ref": `"#/definitions/Resource"`, "definitions.AnyResource.oneOf": ""},
			openAPI3: map[string]string{
				get + "parameters.0.required": "true", get + "responses.200.content.*.schema.oneOf.#": "2",
				put + "responses.201.content.*.schema.$ref":                   `"#/components/schemas/Patient"`,
				"components.schemas.HumanName.properties.given":               `{"items":{"type":"string"},"type":"array"}`,
				"components.schemas.STU3Consent.properties.resourceType.enum": `["Consent"]`,
				"components.schemas.Flag.additionalProperties":                "true", "components.schemas.Consent": "",
			},
		},
		"an unknown required parameter": {file: "tags: {Recalls: R}\nsignatures: {Read: {required: [off]}}", refusal: "no parameter off"},
		"a second copy of a FHIR type":  {file: "schemas: {Coding: {type: object}}", refusal: "Coding"},
		"a key that the form has not":   {file: "tags: {Recalls: R}\nexample: []", refusal: "services/a.yaml"},
		"an operation that is not":      {file: "tags: {Recalls: R}\noperations: {Delete: {}}", refusal: "no operation Delete"},
		"an example of no operation":    {file: "tags: {Recalls: R}\nexamples: [{name: e, operation: Delete}]", refusal: "no operation Delete"},
		"an example with another's key": {file: "tags: {Recalls: R}\nexamples: [{name: e, operation: Read, parameters: {id: a}}]", refusal: "no parameter id"},
		"a body that is no JSON":        {file: "tags: {Recalls: R}\nexamples: [{name: e, operation: Store, body: '{'}]", refusal: "JSON"},
	} {
		files := fstest.MapFS{}
		if test.file != "" {
			files["services/a.yaml"] = &fstest.MapFile{Data: []byte(test.file)}
		}
		d, err := describe(generated, files)
		if (err != nil) != (test.refusal != "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
			t.Errorf("%s: %v, want %q", name, err, test.refusal)
		}
		for document, wanted := range map[*Document]map[string]string{&d.Swagger: test.swagger, &d.OpenAPI3: test.openAPI3} {
			for path, want := range wanted {
				if got := gjson.Get(document.On(time.Date(2030, 1, 2, 3, 0, 0, 0, time.UTC)), path).Get("@ugly").Raw; got != want {
					t.Errorf("%s: %s is %s, want %s", name, path, got, want)
				}
			}
		}
	}
}

// TestDocumentsAreConsistent checks the rules that OpenAPI linters and generators enforce, without needing those tools.
func TestDocumentsAreConsistent(t *testing.T) {
	d, err := Describe(vertebrav1.OpenAPI())
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{d.Swagger.On(time.Now()), d.OpenAPI3.On(time.Now())} {
		for _, reference := range regexp.MustCompile(`"\$ref": "#/([^"]*)"`).FindAllStringSubmatch(text, -1) {
			if !gjson.Get(text, strings.ReplaceAll(reference[1], "/", ".")).Exists() {
				t.Errorf("there is no %s", reference[1])
			}
		}
		ids := map[string]bool{}
		for path, methods := range gjson.Get(text, "paths").ForEach {
			for _, operation := range methods.ForEach {
				id, rest := operation.Get("operationId").Str, path.Str
				for _, name := range operation.Get(`parameters.#(in=="path")#.name`).Array() {
					rest = strings.Replace(rest, "{"+name.Str+"}", "", 1)
				}
				if ids[id] || strings.Contains(rest, "{") {
					t.Errorf("%s is there twice, or lacks a parameter of %s", id, rest)
				}
				ids[id] = true
				isUntyped := strings.Contains(operation.Raw, `"#/components/schemas/Resource"`)
				if isUntyped && id != "Retrieval_ForwardRequest" { // which forwards any body
					t.Errorf("%s needs a signature that names its resources", id)
				}
			}
		}
	}
	services, err := readServices(serviceFiles)
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, s := range services {
		for _, e := range s.Examples {
			if names[e.Name] {
				t.Errorf("two examples are named %s", e.Name)
			}
			names[e.Name] = true
		}
	}
}
