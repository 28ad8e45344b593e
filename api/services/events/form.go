package events

import (
	"bytes"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/xml"
)

// The service of messages reads and answers FHIR STU3 in both of its forms. Everything here works on what JSON says, and
// everything is kept as JSON, which nodes of older builds can read; XML is made of it where it leaves.

// The content types of the two forms.
const (
	FormJSON = payloadBundle
	FormXML  = "application/fhir+xml"
)

// FormNamed returns the form that a content type stands for, without its parameters; "" for none of the two. A name
// from before FHIR's types were registered is as good.
func FormNamed(contentType string) string {
	kind, _, _ := strings.Cut(contentType, ";")
	switch strings.ToLower(strings.TrimSpace(kind)) {
	case "application/fhir+json", "application/json+fhir":
		return FormJSON
	case "application/fhir+xml", "application/xml+fhir":
		return FormXML
	}
	return ""
}

// FormOf returns the form of a body. Production clients send XML without saying so.
func FormOf(body []byte) string {
	if body = bytes.TrimLeft(body, " \t\r\n"); len(body) > 0 && body[0] == '{' {
		return FormJSON
	}
	return FormXML
}

// InForm returns a resource of this service, which is JSON, in a form, and the form that it is in: JSON where XML cannot
// say it, as what older builds have kept without looking.
func InForm(form string, json []byte) (body []byte, in string) {
	if form != FormXML {
		return json, FormJSON
	}
	resource, err := fhir.ParseJSON(json)
	if err != nil {
		return json, FormJSON
	}
	return inForm(form, resource)
}

// inForm encodes a resource in the requested form. In XML, U+FFFD replaces characters that XML cannot contain.
func inForm(form string, resource *fhir.Value) (body []byte, in string) {
	if form == FormXML {
		body, err := xml.STU3.Write(resource)
		if err != nil {
			body, err = xml.STU3.Write(xml.Representable(resource))
		}
		if err == nil {
			return body, FormXML
		}
	}
	return resource.JSON(), FormJSON
}

// readForm reads a resource in either form.
func readForm(body []byte) (*fhir.Value, error) {
	if FormOf(body) == FormXML {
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
