package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
)

// object is a JSON object of the description.
type object = map[string]any

// describe adds the headers, media types and error format that all routes share, which annotations would have to
// repeat. It describes bodies as FHIR JSON instead of google.api.HttpBody.
func describe(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var document object
	if err := json.Unmarshal(text, &document); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	document["info"] = object{"title": "Vertebra", "version": "v1",
		"description": "FHIR R4 services of a Vertebra node. The same services are available over gRPC."}
	document["consumes"] = []string{"application/fhir+json", "application/json", "application/json-patch+json"}
	document["produces"] = []string{"application/fhir+json"}
	document["definitions"] = object{
		"Resource":         object{"type": "object", "description": "A FHIR R4 resource."},
		"OperationOutcome": object{"type": "object", "description": "A FHIR R4 OperationOutcome with one issue."},
	}
	paths, _ := document["paths"].(object)
	for _, methods := range paths {
		for method, operation := range methods.(object) {
			describeOperation(method, operation.(object))
		}
	}
	out, err := json.MarshalIndent(document, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(out, '\n'), 0o644)
}

func describeOperation(method string, operation object) {
	resource := object{"$ref": "#/definitions/Resource"}
	var parameters []any
	given, _ := operation["parameters"].([]any)
	for _, p := range given {
		parameter := p.(object)
		if parameter["in"] == "body" {
			parameter["schema"] = resource
		}
		parameters = append(parameters, parameter)
	}
	operation["parameters"] = append(parameters, headers(method, operation)...)
	good := "200"
	if id, _ := operation["operationId"].(string); strings.HasSuffix(id, "_ReplaceCoverage") || strings.HasSuffix(id, "_CreatePatient") || strings.HasSuffix(id, "_ProcessBirthDetails") {
		good = "201"
	}
	operation["responses"] = object{
		good:      object{"description": "The resource. X-Request-ID and X-Correlation-ID are echoed, and Vertebra-Position is the position of the data.", "schema": resource},
		"default": object{"description": "An error.", "schema": object{"$ref": "#/definitions/OperationOutcome"}},
	}
}

// headers returns the request headers of an operation.
func headers(method string, operation object) []any {
	header := func(name, description string, required bool) any {
		return object{"name": name, "in": "header", "type": "string", "required": required, "description": description}
	}
	all := []any{
		header("X-Request-ID", "A UUID. A retry with the same one, and the same body, gets the original response.", true),
		header("X-Correlation-ID", "Echoed in the response.", false),
		header("Authorization", "Bearer and a token.", false),
		header("NHSD-Session-URID", "The user's role, for users with several.", false),
		header("X-Sync-Wait", "Seconds to wait, 0.25 to 29; 10 otherwise.", false),
	}
	if method == "get" {
		return append(all,
			header("Vertebra-Max-Age", "5: any replica no older than five seconds. Nothing: linearizable.", false),
			header("Cache-Control", "no-cache: linearizable. max-age=5: as Vertebra-Max-Age, unless a proxy may have added it.", false),
			header("Vertebra-Position", "A position from an earlier response. The read is at least as new.", false))
	}
	if id, _ := operation["operationId"].(string); strings.HasSuffix(id, "_PatchPatient") || strings.HasSuffix(id, "_ReplaceCoverage") {
		all = append(all, header("If-Match", "The version that is changed, as its ETag.", true))
	}
	return all
}
