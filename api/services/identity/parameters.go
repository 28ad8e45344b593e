package identity

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
)

// maxReason limits the characters of a reason, which is copied to the audit log.
const maxReason = 200

// parameters reads the parameters of a Parameters resource, or the parts of one parameter. Each method consumes those
// that it reads. The first error is kept for finish.
type parameters struct {
	unread []*fhir.Value
	err    error
}

// parseParameters parses a request body.
func parseParameters(body []byte) (*parameters, error) {
	resource, err := rest.Parse(body, "Parameters")
	if err != nil {
		return nil, err
	}
	return &parameters{unread: slices.Clone(resource.Get("parameter").List())}, nil
}

func (p *parameters) fail(diagnostics string) { p.err = cmp.Or(p.err, rest.Invalid(diagnostics)) }

// finish returns the first error, or rejects a parameter that was not read. A misspelt preview must not be ignored.
func (p *parameters) finish() error {
	if len(p.unread) > 0 {
		p.fail("The operation has no parameter '" + fhir.Truncate(p.unread[0].Get("name").Str()) + "'")
	}
	return p.err
}

// all returns the parameters with a name.
func (p *parameters) all(name string) (found []*fhir.Value) {
	p.unread = slices.DeleteFunc(p.unread, func(v *fhir.Value) bool {
		if v.Get("name").Str() != name {
			return false
		}
		found = append(found, v)
		return true
	})
	return found
}

// value returns one element of an optional parameter, or nil.
func (p *parameters) value(name, element string, kind fhir.Kind) *fhir.Value {
	found := p.all(name)
	if len(found) == 0 {
		return nil
	}
	v := found[0].Get(element)
	if len(found) > 1 || v == nil || v.Kind != kind {
		p.fail("The parameter " + name + " must appear once, with " + element)
		return nil
	}
	return v
}

func (p *parameters) text(name string) string {
	return p.value(name, "valueString", fhir.KindString).Str()
}

func (p *parameters) flag(name string) bool {
	v := p.value(name, "valueBoolean", fhir.KindBool)
	return v != nil && v.Text == "true"
}

// code returns a required parameter that has one of the allowed codes.
func (p *parameters) code(name string, allowed ...string) string {
	code := p.value(name, "valueCode", fhir.KindString).Str()
	if !slices.Contains(allowed, code) {
		p.fail("The parameter " + name + " must have one of the codes " + strings.Join(allowed, ", "))
		return allowed[0]
	}
	return code
}

// reason returns the parameter reason.
func (p *parameters) reason(required bool) string {
	reason := strings.TrimSpace(p.text("reason"))
	switch {
	case reason == "" && required:
		p.fail("The parameter reason is required")
	case utf8.RuneCountInString(reason) > maxReason || strings.ContainsFunc(reason, unicode.IsControl):
		p.fail("The parameter reason must be one line of at most 200 characters")
	}
	return reason
}

// number returns a required NHS number. The parameter name is a reference, and name-identifier an identifier. If the
// request has both, they must agree.
func (p *parameters) number(name string) (n fhir.Number) {
	reference := p.value(name, "valueReference", fhir.KindObject)
	var tokens []string
	if url := reference.Get("reference").Str(); url != "" {
		_, id, _ := strings.Cut("/"+url, "/Patient/")
		tokens = append(tokens, people.NumberSystem+"|"+id)
	}
	for _, identifier := range fhir.Array(reference.Get("identifier"),
		p.value(name+"-identifier", "valueIdentifier", fhir.KindObject)).Items {
		tokens = append(tokens, rest.Token(identifier))
	}
	if tokens = slices.Compact(tokens); len(tokens) != 1 {
		p.fail("The parameter " + name + "-identifier or " + name + " must name one patient")
		return ""
	}
	n, err := rest.ParseNumber(tokens[0], name+"-identifier")
	p.err = cmp.Or(p.err, err)
	return n
}

// patient returns an optional parameter that is a valid Patient.
func (p *parameters) patient(name string) *fhir.Value {
	resource := p.value(name, "resource", fhir.KindObject)
	switch {
	case resource == nil:
	case resource.Get("resourceType").Str() != "Patient":
		p.fail("The parameter " + name + " must be a Patient")
	default:
		p.err = cmp.Or(p.err, rest.CheckContent(resource))
	}
	return resource
}

// parameter returns one parameter or part of a response, or nil for an empty value.
func parameter(name, element string, value any) *fhir.Value {
	if value == "" || value == (*fhir.Value)(nil) {
		return nil
	}
	return fhir.Object("name", name, element, value)
}

// numberParameter returns a parameter that is an NHS number.
func numberParameter(name string, n fhir.Number) *fhir.Value {
	if n == "" {
		return nil
	}
	return parameter(name, "valueIdentifier", fhir.Object("system", people.NumberSystem, "value", string(n)))
}

// parametersResponse returns a Parameters resource with the parameters that are not nil.
func parametersResponse(status int, all ...*fhir.Value) fhir.Response {
	resource := fhir.Object("resourceType", "Parameters")
	if list := fhir.Array(all...); len(list.Items) > 0 {
		resource.Set("parameter", list)
	}
	return fhir.Response{Status: status, Body: resource.JSON()}
}
