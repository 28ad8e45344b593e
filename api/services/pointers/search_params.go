package pointers

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// Audience says which of the two interfaces is asked.
type Audience uint8

// The audiences. Counting is the consumer's, with rules of its own.
const (
	Producer Audience = iota + 1
	Consumer
	Count
)

// The parameters of a search (contract 2.9).
const (
	paramSubject   = "subject:identifier"
	paramCustodian = "custodian:identifier"
	paramType      = "type"
	paramPage      = "next-page-token"
)

const (
	subjectPattern   = `^https\:\/\/fhir\.nhs\.uk\/Id\/nhs-number\|(\d+)$`
	custodianPattern = `^https\:\/\/fhir\.nhs\.uk\/Id\/ods-organization-code\|(\w+)$`
)

// Search is what a search asks for.
type Search struct {
	// Person is whose pointers are searched.
	Person record.Subject

	audience Audience
	// custodian is an ODS code, "" for any.
	custodian string
	// filter is the one type asked for, "" for all permitted.
	filter    string
	requester Requester
}

// ParseSearch reads the parameters of a search by GET. Of a parameter that came
// twice the last value counts, as with the public gateway.
func ParseSearch(a Audience, parameters map[string][]string, q Requester) (Search, error) {
	p := &params{audience: a, values: map[string]string{}}
	for name, values := range parameters {
		if len(values) > 0 {
			p.values[name] = values[len(values)-1]
		}
	}
	return p.search(q)
}

// ParseSearchBody reads the parameters of a search by POST: one JSON object.
func ParseSearchBody(a Audience, body []byte, q Requester) (Search, error) {
	if len(body) == 0 {
		return Search{}, badRequest("Request body is required")
	}
	v, err := fhir.ParseJSON(body)
	switch {
	case err != nil:
		return Search{}, unparsed("body", err.Error())
	case v.Kind != fhir.KindObject:
		return Search{}, unparsed("body", "Input should be an object")
	}
	p := &params{audience: a, inBody: true, values: map[string]string{}}
	for _, member := range v.Properties {
		switch {
		case member.Value.Kind == fhir.KindNull:
		case member.Value.Kind == fhir.KindString || !p.known(member.Name):
			p.values[member.Name] = member.Value.Text
		default:
			p.mistyped = append(p.mistyped, member.Name)
		}
	}
	return p.search(q)
}

// params are the parameters of one search.
type params struct {
	audience Audience
	inBody   bool
	values   map[string]string
	// mistyped are members of a body that are no text.
	mistyped []string
	issues   []*fhir.Issue
}

// known reports whether the interface has the parameter. Counting has one only.
func (p *params) known(name string) bool {
	switch name {
	case paramSubject:
		return true
	case paramCustodian:
		return p.audience == Consumer
	case paramType, paramPage:
		return p.audience != Count
	}
	return false
}

// search checks everything in the order of contract 2.9.
func (p *params) search(q Requester) (Search, error) {
	number, hasSubject := p.pattern(paramSubject, numberSystem, subjectPattern, isNumeric)
	custodian, _ := p.pattern(paramCustodian, odsSystem, custodianPattern, isWord)
	// A filter that is not understood must not be a filter that is not there.
	for _, name := range [...]string{paramType, paramPage} {
		if slices.Contains(p.mistyped, name) {
			p.fault(name, "Input should be a valid string")
		}
	}
	if p.audience == Consumer {
		var names []string
		for name := range p.values {
			if !p.known(name) {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		for _, name := range names[:min(len(names), maxFaults)] {
			p.fault(quoted(fhir.NewString(name)), "Extra inputs are not permitted")
		}
	}
	if len(p.issues) > 0 {
		return Search{}, &Refusal{Issues: p.issues}
	}
	s := Search{Person: record.Subject(number), audience: p.audience, custodian: custodian, requester: q}
	if _, ok := fhir.ParseNumber(number); !ok {
		code, text := CodeInvalidNHSNumber, "A valid NHS number is required to search for document references"
		switch {
		case p.audience == Count:
			code, text = CodeInvalidIdentifier, "Invalid NHS number provided in the query parameters"
		case p.audience == Producer && !p.inBody && hasSubject:
			text = "Invalid NHS number provided in the search parameters"
		case p.audience == Producer && !p.inBody:
			text = "NHS number is missing from the search parameters"
		}
		return Search{}, refuse(400, "invalid", code, text, paramSubject)
	}
	if kind, asked := p.values[paramType]; asked && p.audience != Count {
		if !q.may(kind) {
			return Search{}, p.badType()
		}
		s.filter = kind
	}
	return s, nil
}

// pattern reads a parameter of the form system|value. A producer's search says that
// the number is missing later, in its own words.
func (p *params) pattern(name, system, pattern string, fits func(string) bool) (value string, sent bool) {
	if !p.known(name) {
		return "", false
	}
	if slices.Contains(p.mistyped, name) {
		p.fault(name, "Input should be a valid string")
		return "", true
	}
	text, sent := p.values[name]
	if !sent {
		if name == paramSubject && p.audience != Producer {
			p.fault(name, "Field required")
		}
		return "", false
	}
	value, ok := strings.CutPrefix(text, system+"|")
	if !ok || !fits(value) {
		p.fault(name, mismatch(pattern))
	}
	return value, true
}

func isNumeric(s string) bool { return s != "" && isDigits(s, len(s)) }

func isWord(s string) bool {
	for i := range len(s) {
		if !isAlphanumeric(s[i]) && s[i] != '_' {
			return false
		}
	}
	return s != ""
}

// fault is a parameter that cannot be read.
func (p *params) fault(name, reason string) {
	issue := newIssue(400, "invalid", CodeInvalidParameter, "Invalid query parameter ("+name+": "+reason+")", name)
	if p.inBody {
		issue = unparsed(name, reason).Issues[0]
	}
	p.issues = append(p.issues, issue)
}

// badType: a type that is not permitted is answered like a system that is not. The
// public service compares systems only, and shows a consumer any type that it asks
// for by name.
func (p *params) badType() error {
	text := "The provided type system does not match the allowed types for this organisation"
	switch {
	case !p.inBody:
		text = "Invalid query parameter (" + text + ")"
	case p.audience == Consumer:
		text = "Invalid type (" + text + ")"
	}
	return refuse(400, "code-invalid", CodeInvalidCodeSystem, text, paramType)
}
