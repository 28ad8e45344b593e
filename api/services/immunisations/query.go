package immunisations

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/people"
)

// maxSearchBytes limits the size of a search response.
const maxSearchBytes = 1 << 20

// query is a search by patient or by identifier.
type query struct {
	person fhir.Number
	// wants reports whether a vaccine type is asked for and permitted.
	wants func(vaccine string) bool
	// from and to are the first and the last day; "" for no bound.
	from, to string

	identifier identifier
	// brief requests only the ID and the version.
	brief bool

	// self is the query string of the self link. warnings describes the ignored parts of the search.
	self     string
	warnings []*fhir.Issue
	maxBytes int
	// For a page, total counts the matches of all pages, and next links to the following one, if any.
	total int
	next  []fhir.Link
}

func (q *query) warn(code, diagnostics string) {
	issue := newIssue(200, code, diagnostics)
	issue.Severity = "warning"
	q.warnings = append(q.warnings, issue)
}

// parameters holds the comma-separated values of each search parameter.
type parameters map[string][]string

// parseQuery parses the parameters of a search. It checks them in the same order as the public API.
func parseQuery(sent map[string][]string, may permissions, types vaccineTypes) (query, error) {
	p, self := parameters{}, url.Values{}
	for name, values := range sent {
		if len(values) > 1 {
			return query{}, invalid(`Parameters may not be duplicated. Use commas for "or".`)
		}
		p[name] = []string{}
		for _, value := range params.List(values) {
			if value = strings.TrimSpace(value); value != "" {
				p[name] = append(p[name], value)
			}
		}
		self[name] = values
	}
	q := query{self: self.Encode(), maxBytes: maxSearchBytes, brief: len(p["_elements"]) > 0}
	byIdentifier := p["identifier"] != nil
	q.identifier.system, q.identifier.value, _ = params.Token(strings.Join(p["identifier"], " "))
	switch {
	case len(p) == 0:
		return q, invalid("No parameter provided. Search using either identifier or patient.identifier")
	case p["target-disease"] != nil && (p["-immunization.target"] != nil || byIdentifier):
		return q, invalid("Search parameter target-disease cannot be used with -immunization.target or identifier. Use one search type only.")
	case len(may) == 0:
		return q, noPermissions()
	case byIdentifier && p["patient.identifier"] != nil:
		return q, invalid("Search parameter should have either identifier or patient.identifier")
	case byIdentifier && (q.identifier.system == "" || q.identifier.value == "" || strings.Contains(q.identifier.system+q.identifier.value, " ")):
		return q, invalid(`Search parameter identifier must have one value and must be in the format of "identifier.system|identifier.value" "http://xyz.org/vaccs|2345-gh3s-r53h7-12ny"`)
	case slices.ContainsFunc(p["_elements"], func(name string) bool { return name != "id" && name != "meta" }):
		return q, invalid("_elements must be one or more of the following: id,meta")
	case byIdentifier:
		return q, nil
	case len(p["patient.identifier"]) != 1:
		return q, invalid("Search parameter patient.identifier must have one value.")
	}

	number, named := strings.CutPrefix(p["patient.identifier"][0], people.NumberSystem+"|")
	if !named {
		return q, invalid(`patient.identifier must be in the format of "https://fhir.nhs.uk/Id/nhs-number|{NHS number}" e.g. "https://fhir.nhs.uk/Id/nhs-number|9000000009"`)
	}
	var valid bool
	if q.person, valid = fhir.ReadNumber(number); !valid {
		return q, invalid("Search parameter patient.identifier must be a valid NHS number.")
	}
	q.brief = false
	asked, ignored, err := p.vaccines(types)
	if err != nil {
		return q, err
	}
	q.from, q.to = strings.Join(p["-date.from"], ","), strings.Join(p["-date.to"], ",")
	var faults []string
	for _, name := range [...]string{"-date.from", "-date.to"} {
		if _, ok := fhir.ParseDay(strings.Join(p[name], ",")); !ok && len(p[name]) > 0 {
			faults = append(faults, "Search parameter "+name+" must be in format: YYYY-MM-DD")
		}
	}
	if include := strings.Join(p["_include"], ","); include != "" && !strings.EqualFold(include, "Immunization:patient") {
		faults = append(faults, "Search parameter _include may only be 'Immunization:patient' if provided.")
	}
	permitted := slices.DeleteFunc(slices.Clone(asked), func(vaccine string) bool { return !may.allow("S", vaccine) })
	switch {
	case faults != nil:
		return q, invalid(strings.Join(faults, "; "))
	case q.to != "" && q.from > q.to:
		return q, invalid("Search parameter -date.from must be before -date.to")
	case len(permitted) == 0 && len(asked) > 0:
		return q, forbiddenType()
	case len(permitted) < len(asked):
		q.warn("unauthorized", "Your search contains details that you are not authorised to request")
	}
	if ignored != "" {
		q.warn("invalid", ignored)
	}
	q.wants = func(vaccine string) bool { return slices.Contains(permitted, vaccine) }
	return q, nil
}

// vaccines returns the types that a search by patient asks for, by name or by disease. If some values match no type,
// ignored is the warning about them.
func (p parameters) vaccines(types vaccineTypes) (asked []string, ignored string, err error) {
	name, names := "-immunization.target", slices.Sorted(maps.Keys(types))
	stands := func(value, vaccine string) bool { return value == "*" || strings.EqualFold(value, vaccine) }
	if p["target-disease"] != nil {
		name = "target-disease"
		stands = func(value, vaccine string) bool {
			code, coded := strings.CutPrefix(value, snomed+"|")
			return coded && slices.Contains(types[vaccine], code)
		}
	}
	values := slices.Compact(slices.Sorted(slices.Values(p[name])))
	isCoded := func(value string) bool { return strings.HasPrefix(value, snomed+"|") && value != snomed+"|" }
	switch {
	case name == "target-disease" && !slices.ContainsFunc(values, isCoded):
		return nil, "", invalid("Search parameter target-disease must be one or more valid SNOMED codes from the supported target disease list.")
	case len(values) == 0:
		return nil, "", invalid("Search parameter " + name + " must have one or more values.")
	case len(values) > maxTypes:
		return nil, "", newIssue(400, "invalid", "Search parameter "+name+" has too many values.").
			WithLimit(maxTypes, "values")
	}
	var unknown []string
	for _, value := range values {
		before := len(asked)
		for _, vaccine := range names {
			if stands(value, vaccine) {
				asked = append(asked, vaccine)
			}
		}
		if len(asked) == before {
			unknown = append(unknown, value)
		}
	}
	switch {
	case unknown == nil:
		return asked, "", nil
	case asked == nil && name == "-immunization.target":
		return nil, "", invalid(name + " must be one or more of the following: " + strings.Join(names, ", "))
	}
	ignored = "Your search included invalid " + name + " value(s) that were ignored: " + fhir.Truncate(strings.Join(unknown, ", ")) +
		". The search was performed using the valid value(s) only."
	for _, value := range unknown[:min(len(unknown), maxFaults)] {
		if name == "target-disease" && isCoded(value) {
			ignored += " Target disease code '" + fhir.Truncate(value[len(snomed)+1:]) + "' is not a supported target disease in this service."
		}
	}
	return asked, ignored, nil
}
