package bulk

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// Limits on a kick-off request.
const maxFilters, maxElements, maxPeople = 20, 50, 10_000

// order holds the immutable parameters of a job.
type order struct {
	// Request is the kick-off URL.
	Request  string    `json:"request"`
	Types    []string  `json:"types"`
	Filters  []string  `json:"filters,omitempty"`
	Elements []string  `json:"elements,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	Until    time.Time `json:"until,omitzero"`
	Parquet  bool      `json:"parquet,omitempty"`
	// SMART is set if a SMART token started the export.
	SMART bool `json:"smart,omitempty"`
	// Domain is the pseudonym domain of a pseudonymised export.
	Domain  string `json:"domain,omitempty"`
	Purpose string `json:"purpose,omitempty"`
	// If set, People limits the job to these NHS numbers, which are in record.Cursor order.
	People []fhir.Number `json:"people,omitempty"`
	Cohort *cohort       `json:"cohort,omitempty"`
	// Round makes the job a call.
	Round *round `json:"round,omitempty"`
	// Evaluation makes the job a clinical audit.
	Evaluation *evaluation `json:"evaluation,omitempty"`
	// Warnings are reported in the manifest's outcome.
	Warnings []string `json:"warnings,omitempty"`

	Moment record.Moment `json:"moment"`
	// Audience is a hash of the group, the patient list and the domain.
	Audience string `json:"audience"`
	// Last is the application's export whose transaction time is Since, or nil.
	Last *exportRecord `json:"last,omitempty"`

	// defaultTypes is set during the kick-off if the request has no _type parameter.
	defaultTypes bool
}

// parseExport parses a kick-off request. body is nil for a GET.
func parseExport(query map[string][]string, body *fhir.Value, lenient bool) (o order, err error) {
	given := map[string][]string{}
	for name, values := range query {
		for _, value := range values {
			given[name] = append(given[name], splitList(name, value)...)
		}
	}
	if given["patient"] != nil {
		return o, unsupported("The parameter 'patient' stands in the body of a POST: a URL must not hold an NHS number")
	}
	for _, p := range body.Get("parameter").List() {
		name := p.Get("name").Str()
		value := cmp.Or(p.Get("valueString").Str(), p.Get("valueCode").Str(), p.Get("valueInstant").Str(), p.Get("valueDateTime").Str(), numberOf(p.Get("valueReference")))
		given[name] = append(given[name], splitList(name, value)...)
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		for _, value := range given[name] {
			err := o.parseParameter(name, strings.TrimSpace(value), len(given[name]))
			if issue := (*fhir.Issue)(nil); lenient && errors.As(err, &issue) && issue.Type == "not-supported" && name != "_outputFormat" && name != "_purpose" {
				if len(o.Warnings) < maxFilters && !slices.Contains(o.Warnings, issue.Diagnostics) {
					o.Warnings = append(o.Warnings, issue.Diagnostics)
				}
			} else if err != nil {
				return o, err
			}
		}
	}
	if o.defaultTypes = given["_type"] == nil; o.defaultTypes {
		o.Types = slices.Collect(maps.Keys(parameters))
	}
	o.Types = slices.Compact(slices.Sorted(slices.Values(o.Types)))
	if !o.Until.IsZero() && !o.Until.After(o.Since) {
		return o, invalid("_until must be after _since")
	}
	return o, nil
}

// nextFilter matches a comma that separates filters, as opposed to values.
var nextFilter = regexp.MustCompile(`,\s*([A-Za-z]+\?)`)

func splitList(name, value string) []string {
	switch name {
	case "_type", "_elements":
		return strings.FieldsFunc(value, func(c rune) bool { return c == ',' || c == ' ' })
	case "_typeFilter":
		return strings.Split(nextFilter.ReplaceAllString(value, "\x00$1"), "\x00")
	}
	return []string{value}
}

// numberOf returns the unvalidated NHS number in a reference to a Patient.
func numberOf(reference *fhir.Value) string {
	text := cmp.Or(reference.Get("reference").Str(), reference.Get("identifier").Get("value").Str())
	if at := strings.LastIndex(text, "Patient/"); at >= 0 {
		return text[at+len("Patient/"):]
	}
	return text
}

var elementName = regexp.MustCompile(`^([A-Z][A-Za-z]{1,30}\.)?[a-z][A-Za-z0-9]{0,63}(\[x\])?$`)

// parseParameter parses one value of a parameter. of is the parameter's number of values.
func (o *order) parseParameter(name, value string, of int) (err error) {
	most := map[string]int{"_outputFormat": 1, "_since": 1, "_until": 1, "_purpose": 1, "_type": maxElements, "_typeFilter": maxFilters, "_elements": maxElements, "patient": maxPeople}[name]
	if most == 0 {
		return unsupported("The parameter '%s' is not supported", quoted(name))
	} else if of > most {
		return invalid("The parameter %s takes %d at most, and has %d values", name, most, of)
	}
	switch name {
	case "_outputFormat":
		value = strings.ToLower(strings.ReplaceAll(value, " ", "+"))
		if o.Parquet = value == parquetType || value == "parquet"; !o.Parquet && !slices.Contains([]string{ndjsonType, "application/ndjson", "ndjson"}, value) {
			return unsupported("_outputFormat must be %s or %s", ndjsonType, parquetType)
		}
	case "_since", "_until":
		at, ok := calendar.Parse(strings.ReplaceAll(value, " ", "+"))
		if !ok || at.Precision < calendar.ToDay {
			return invalid("%s must be an instant, such as 2026-11-04T10:20:00Z", name)
		}
		*map[string]*time.Time{"_since": &o.Since, "_until": &o.Until}[name] = at.Start
	case "_purpose":
		if o.Purpose = strings.ToLower(value); o.Purpose != "research" && o.Purpose != "planning" {
			return invalid("_purpose must be research or planning")
		}
	case "_type":
		if value, err = typeNamed(value); err == nil {
			o.Types = append(o.Types, value)
		}
	case "_typeFilter":
		if _, err = parseFilter(value); err == nil {
			o.Filters = append(o.Filters, value)
		}
	case "_elements":
		if !elementName.MatchString(value) {
			return unsupported("_elements takes elements at the top of a resource, such as Patient.birthDate")
		}
		o.Elements = append(o.Elements, strings.TrimSuffix(value, "[x]"))
	case "patient":
		n, ok := fhir.ReadNumber(value)
		if !ok {
			return invalid("Value %d of the parameter patient is not Patient/ and an NHS number", len(o.People)+1)
		}
		o.People = append(o.People, n)
	}
	return err
}

// domainsOf returns the domains in which the caller may run pseudonymised exports.
func domainsOf(caller access.Caller) (domains []string) {
	for _, scope := range caller.Scopes {
		if domain, ok := strings.CutPrefix(scope, exportScope+":"); ok && !slices.Contains(domains, domain) {
			domains = append(domains, domain)
		}
	}
	return domains
}

// permit chooses an identified or pseudonymised export from the caller's scopes. It rejects parameters that would
// defeat pseudonymisation.
func (o *order) permit(caller access.Caller) error {
	domains := domainsOf(caller)
	switch named := slices.Contains(caller.Scopes, exportScope); {
	case named && o.Purpose == "":
		return nil
	case domains == nil: // an identified export has every patient, including those who have opted out
		return errorCodes.Forbidden("An export for research or planning is pseudonymised, and needs the scope " + exportScope + ":DOMAIN").
			WithDetail("an operator must create a domain with vertebra access domain, and grant the application its scope")
	case o.Purpose == "":
		return invalid("_purpose is required for an extract without names: research or planning")
	case len(domains) > 1:
		return errorCodes.Forbidden("The token is for several domains of pseudonyms: ask for one that is for one")
	}
	o.Domain = domains[0]
	filters := o.Filters
	if o.Cohort != nil {
		filters = slices.Concat(filters, o.Cohort.Include, o.Cohort.Exclude)
	}
	for _, text := range filters {
		if f, _ := parseFilter(text); f.tooFine(o.Purpose) != "" { // it was parsed before
			return errorCodes.Forbidden("The filter " + f.tooFine(o.Purpose) + " asks for more than an extract without names tells")
		}
	}
	if o.People != nil || o.Cohort != nil && o.Cohort.People != nil {
		return errorCodes.Forbidden("An extract without names cannot be of named people: it would tell their pseudonyms")
	}
	return nil
}

// audience computes the Audience field.
func (o *order) audience(group string) string {
	return fmt.Sprintf("%x", sha256.Sum256(encoded([]any{group, o.Domain, o.People})))[:16]
}

// auditReason returns the description of the job for the audit log.
func (o *order) auditReason(id string) string {
	parts := []string{"job " + id, "at " + instant(o.Moment.Time)}
	if o.Domain != "" {
		parts = append(parts, "without names in "+o.Domain)
	}
	if o.Purpose != "" {
		parts = append(parts, "for "+o.Purpose)
	}
	if len(o.Types) == len(parameters) {
		parts = append(parts, "all types")
	} else {
		parts = append(parts, strings.Join(o.Types, ","))
	}
	if e := o.Evaluation; e != nil {
		first, last := e.Period.Days()
		parts = slices.Concat(parts, []string{"measure " + e.Measure + " from " + first + " to " + last}, e.filters())
	}
	parts = append(parts, o.Filters...)
	if o.Cohort != nil {
		parts = slices.Concat(parts, []string{"group"}, o.Cohort.Include)
		for _, text := range o.Cohort.Exclude {
			parts = append(parts, "except "+text)
		}
	}
	return strings.Join(parts, "; ")
}

func instant(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
