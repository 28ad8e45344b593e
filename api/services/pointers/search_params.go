package pointers

import (
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
	fhirparams "vertebra/api/fhir/params"
	"vertebra/api/framework/paging"
	"vertebra/storage/record"
)

// Audience selects the rules of a search.
type Audience uint8

// The audiences. Count is the consumer API's count operation.
const (
	Producer Audience = iota + 1
	Consumer
	Count
)

// The search parameters.
const (
	paramSubject   = "subject:identifier"
	paramCustodian = "custodian:identifier"
	paramType      = "type"
	paramCategory  = "category"
	paramSummary   = "_summary"
	paramPage      = "next-page-token"
)

const (
	subjectPattern   = `^https\:\/\/fhir\.nhs\.uk\/Id\/nhs-number\|(\d+)$`
	custodianPattern = `^https\:\/\/fhir\.nhs\.uk\/Id\/ods-organization-code\|(\w+)$`
)

// Search is a parsed search request.
type Search struct {
	// Person is the patient's NHS number.
	Person record.Subject

	audience Audience
	// If set, custodian limits the search to one ODS code.
	custodian string
	// If set, types limits the search to those that it lists.
	types []string
	// If set, categories limits the search to those that it lists, separated by commas.
	categories string
	// countOnly is set if the response has only the total.
	countOnly bool
	requester Requester
	// If set, count is the page size for a result that is too large, and pageToken the cursor.
	count     int
	pageToken string
	// ignored lists the parameters that were dropped, or that a later value overrode.
	ignored []string
	// If set, reserve counts a pointer against the memory budget.
	reserve func(bytes int) error
}

// ParseSearch parses the query of a GET search. As in the national service, a repeated parameter has its last value.
func ParseSearch(a Audience, parameters map[string][]string, q Requester) (Search, error) {
	p := &params{audience: a, values: map[string]string{}}
	for name, values := range parameters {
		for _, value := range values {
			p.set(name, value)
		}
	}
	return p.search(q)
}

// ParseSearchBody parses the JSON object of a POST search.
func ParseSearchBody(a Audience, body []byte, q Requester) (Search, error) {
	if len(body) == 0 {
		return Search{}, badRequest("Request body is required")
	}
	v, err := fhir.ParseJSON(body)
	switch {
	case err != nil:
		return Search{}, parseError("body", err.Error())
	case v.Kind != fhir.KindObject:
		return Search{}, parseError("body", "Input should be an object")
	}
	p := &params{audience: a, inBody: true, values: map[string]string{}}
	for _, member := range v.Properties {
		switch {
		case member.Value.Kind == fhir.KindNull:
		case member.Value.Kind == fhir.KindString || !p.known(member.Name) || member.Name == paging.CountParameter:
			p.set(member.Name, member.Value.Text)
		default:
			p.mistyped = append(p.mistyped, member.Name)
		}
	}
	return p.search(q)
}

// params validates the parameters of one search.
type params struct {
	audience Audience
	inBody   bool
	values   map[string]string
	// mistyped lists the body's fields that are not strings.
	mistyped []string
	// overridden holds the parameters that had several values.
	overridden map[string]bool
	issues     []*fhir.Issue
}

// set gives a parameter a value, which overrides any earlier one.
func (p *params) set(name, value string) {
	if earlier, repeated := p.values[name]; repeated && earlier != value {
		if p.overridden == nil {
			p.overridden = map[string]bool{}
		}
		p.overridden[name] = true
	}
	p.values[name] = value
}

// ignoredBy returns the sorted names of the parameters that have a value which the search does not act on.
func (p *params) ignoredBy(s Search) (names []string) {
	for name, value := range p.values {
		dropped := !p.known(name)
		switch name {
		case paramSummary:
			dropped = dropped || value != "count"
		case paramPage, paging.CountParameter:
			dropped = s.count == 0
		}
		if dropped || p.overridden[name] {
			names = append(names, ignored.Parameter(name))
		}
	}
	slices.Sort(names)
	return names
}

// parseTypes parses a list of types, separated by commas. It reports false unless the requester has been granted each.
func (q Requester) parseTypes(list string) (types []string, granted bool) {
	for kind := range strings.SplitSeq(list, ",") {
		kind = strings.TrimSpace(kind)
		if !q.allowsType(kind) {
			return nil, false
		}
		if !slices.Contains(types, kind) {
			types = append(types, kind)
		}
	}
	return types, true
}

// typeList returns the value of the parameter type, or "".
func (s Search) typeList() string { return strings.Join(s.types, ",") }

// known reports whether the audience supports a parameter.
func (p *params) known(name string) bool {
	switch name {
	case paramSubject:
		return true
	case paramCustodian:
		return p.audience == Consumer
	case paramType, paramCategory, paramSummary, paramPage, paging.CountParameter:
		return p.audience != Count
	}
	return false
}

// search validates the parameters in the same order as the national service.
func (p *params) search(q Requester) (Search, error) {
	if fhirparams.IsJSON(p.values[fhirparams.Format]) {
		delete(p.values, fhirparams.Format)
	}
	number, hasSubject := p.pattern(paramSubject, numberSystem, subjectPattern, isNumeric)
	custodian, _ := p.pattern(paramCustodian, odsSystem, custodianPattern, isWord)
	// Ignoring a malformed filter would widen the search.
	for _, name := range [...]string{paramType, paramCategory, paramSummary, paramPage} {
		if slices.Contains(p.mistyped, name) {
			p.fault(name, "Input should be a valid string")
		}
	}
	if summary, sent := p.values[paramSummary]; sent && summary != "count" && p.audience == Consumer {
		p.fault(paramSummary, "Input should be 'count'")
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
		return Search{}, &RequestError{Issues: p.issues}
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
		return Search{}, reject(400, "invalid", code, text, paramSubject)
	}
	if list, asked := p.values[paramType]; asked && p.audience != Count {
		var granted bool
		if s.types, granted = q.parseTypes(list); !granted {
			return Search{}, p.badType()
		}
	}
	if p.audience != Count {
		s.categories = p.values[paramCategory]
	}
	s.countOnly = p.audience == Count || p.values[paramSummary] == "count"
	if n, err := strconv.Atoi(p.values[paging.CountParameter]); err == nil && n > 0 && !s.countOnly {
		s.count, s.pageToken = min(n, maxPageCount), p.values[paramPage]
	}
	s.ignored = p.ignoredBy(s)
	return s, nil
}

// pattern parses a system|value parameter. A producer's missing subject is reported later, with a different error.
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

// fault records an invalid parameter.
func (p *params) fault(name, reason string) {
	issue := newIssue(400, "invalid", CodeInvalidParameter, "Invalid query parameter ("+name+": "+reason+")", name)
	if p.inBody {
		issue = parseError(name, reason).Issues[0]
	}
	p.issues = append(p.issues, issue)
}

// badType returns the error for a type that is not permitted. The text mentions the system, because the national
// service checks only that.
func (p *params) badType() error {
	text := "The provided type system does not match the allowed types for this organisation"
	switch {
	case !p.inBody:
		text = "Invalid query parameter (" + text + ")"
	case p.audience == Consumer:
		text = "Invalid type (" + text + ")"
	}
	return reject(400, "code-invalid", CodeInvalidCodeSystem, text, paramType)
}
