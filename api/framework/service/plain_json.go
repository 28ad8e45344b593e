package service

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
)

// PlainJSON is the content type of services that do not use FHIR.
const PlainJSON = "application/json"

// JSONResponse returns a response with value encoded as plain JSON.
func JSONResponse(status int, value any) (fhir.Response, error) {
	body, err := json.Marshal(value)
	return fhir.Response{Status: status, ContentType: PlainJSON, Body: body}, err
}

// BadField returns the 400 error for a field or parameter. The message must not quote the input.
func BadField(field, message string) *fhir.Issue {
	issue := fhir.SpineCodes.BadValue(message)
	issue.Expression = []string{field}
	return issue
}

// ErrorList is an API.Encode function that converts an OperationOutcome to {"errors":[{"field":…,"message":…}]}.
func ErrorList(_ RequestInfo, resp []byte) (body []byte, contentType string) {
	if !bytes.HasPrefix(resp, []byte(`{"resourceType":"OperationOutcome"`)) {
		return resp, ""
	}
	issue := gjson.GetBytes(resp, "issue.0")
	message := cmp.Or(issue.Get("diagnostics").Str, issue.Get("details.coding.0.display").Str, issue.Get("code").Str)
	body, err := json.Marshal(map[string][]map[string]string{"errors": {{"field": issue.Get("expression.0").Str, "message": message}}})
	if err != nil {
		return resp, ""
	}
	return body, PlainJSON
}

// Query returns a request's parameters with surrounding spaces removed. It rejects unknown and repeated parameters,
// because a misspelt filter would silently widen the result.
func Query(parameters map[string][]string, known ...string) (map[string]string, error) {
	query := map[string]string{}
	for _, name := range known {
		switch values := parameters[name]; len(values) {
		case 0:
		case 1:
			query[name] = strings.TrimSpace(values[0])
		default:
			return nil, BadField(name, "must be given once")
		}
	}
	unknown := ""
	for name := range parameters {
		if _, is := query[name]; !is && (unknown == "" || name < unknown) {
			unknown = name
		}
	}
	if unknown != "" {
		return nil, BadField(fhir.Truncate(unknown), "is not a parameter of this call, which has "+strings.Join(known, ", "))
	}
	return query, nil
}

// PageLimit parses the "limit" parameter.
func PageLimit(text string, fallback, maximum int) (int, error) {
	n, ok := params.Limit(text, fallback, maximum)
	if !ok {
		return 0, BadField("limit", fmt.Sprintf("must be a number from 1 to %d", maximum))
	}
	return n, nil
}
