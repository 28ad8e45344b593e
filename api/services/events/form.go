package events

import (
	"bytes"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/xml"
)

// The message service accepts and returns both JSON and XML. Internally it uses only JSON, which older releases can
// read, and converts to XML on output.

// The content types of the two formats.
const (
	FormatJSON = payloadBundle
	FormatXML  = "application/fhir+xml"
)

// FormatOfContentType returns the format of a content type, or "". It ignores parameters, and accepts the legacy FHIR types.
func FormatOfContentType(contentType string) string {
	kind, _, _ := strings.Cut(contentType, ";")
	switch strings.ToLower(strings.TrimSpace(kind)) {
	case "application/fhir+json", "application/json+fhir":
		return FormatJSON
	case "application/fhir+xml", "application/xml+fhir":
		return FormatXML
	}
	return ""
}

// DetectFormat detects the format of a body, because some clients send XML without a content type.
func DetectFormat(body []byte) string {
	if body = bytes.TrimLeft(body, " \t\r\n"); len(body) > 0 && body[0] == '{' {
		return FormatJSON
	}
	return FormatXML
}

// Convert converts a JSON resource to a format, and returns the format that it used. It falls back to JSON for a
// resource that XML cannot represent, which older releases may have stored.
func Convert(form string, json []byte) (body []byte, in string) {
	if form != FormatXML {
		return json, FormatJSON
	}
	resource, err := fhir.ParseJSON(json)
	if err != nil {
		return json, FormatJSON
	}
	return encodeAs(form, resource)
}

// encodeAs encodes a resource in the requested form. In XML, U+FFFD replaces characters that XML cannot contain.
func encodeAs(form string, resource *fhir.Value) (body []byte, in string) {
	if form == FormatXML {
		body, err := xml.STU3.Write(resource)
		if err != nil {
			body, err = xml.STU3.Write(xml.Representable(resource))
		}
		if err == nil {
			return body, FormatXML
		}
	}
	return resource.JSON(), FormatJSON
}

// parseResource parses a resource in either format.
func parseResource(body []byte) (*fhir.Value, error) {
	if DetectFormat(body) == FormatXML {
		v, err := xml.STU3.Parse(body)
		if err != nil {
			return nil, invalid("The body is not a resource in XML: " + err.Error())
		}
		return v, nil
	}
	v, err := fhir.ParseJSON(body)
	if limit := fhir.ExceededLimit(err); limit != 0 {
		return nil, invalid("The body has " + limit.String())
	}
	if err != nil {
		return nil, invalid("The body is not valid JSON")
	}
	return v, nil
}
