package measure

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
)

// The extensions that add a filter to a population, or to a Group resource.
const (
	IncludeURL = "http://hl7.org/fhir/uv/bulkdata/StructureDefinition/member-filter"
	ExcludeURL = "urn:vertebra:member-exclude"
)

// The populations of a group. Each is counted within the one before.
const (
	Initial = iota
	Denominator
	Numerator
	populations
)

const (
	// maxGroups limits a Measure's groups, and maxFilters a population's extensions of each kind.
	maxGroups, maxFilters = 12, 10

	scoringSystem    = "http://terminology.hl7.org/CodeSystem/measure-scoring"
	populationSystem = "http://terminology.hl7.org/CodeSystem/measure-population"
	practicePath     = "Patient.generalPractitioner"
)

var populationCodes = []string{Initial: "initial-population", Denominator: "denominator", Numerator: "numerator"}

// Group is one proportion of a Measure. It is stored.
type Group struct {
	ID string `json:"id,omitempty"`
	// If set, Code is the JSON of the group's CodeableConcept.
	Code        string                `json:"code,omitempty"`
	Populations [populations]Criteria `json:"populations"`
	// If set, Stratifier is the JSON of the stratifier's CodeableConcept, and the group is counted by practice.
	Stratifier string `json:"stratifier,omitempty"`
}

// Criteria selects the patients who match every filter of Include and none of Exclude.
type Criteria struct {
	Include []string `json:"include"`
	Exclude []string `json:"exclude,omitempty"`
}

// Parse returns the groups of a Measure, or an *fhir.Issue that names the field at fault. checkFilter returns an error
// for a filter that the Measure must not use. Parse normalises the resource in place, so that it is valid FHIR.
func Parse(resource *fhir.Value, checkFilter func(string) error) ([]Group, error) {
	normalise(resource)
	if faults := validate.Resource(schema.R4, resource); len(faults) > 0 {
		return nil, invalid(faults[0].Path, faults[0].Reason)
	}
	err := rejectFields(resource, "Measure", "library", "supplementalData", "compositeScoring", "subjectReference")
	subject, listed := resource.Get("subjectCodeableConcept"), resource.Get("group").List()
	switch {
	case err != nil:
		return nil, err
	case subject != nil && codeIn(subject, "http://hl7.org/fhir/resource-types") != "patient":
		return nil, unsupported("Measure.subjectCodeableConcept", "must have the code Patient")
	case codeIn(resource.Get("scoring"), scoringSystem) != "proportion":
		return nil, unsupported("Measure.scoring", "must have the code proportion")
	case len(listed) == 0 || len(listed) > maxGroups:
		return nil, invalid("Measure.group", fmt.Sprintf("must have 1 to %d groups", maxGroups))
	}
	groups := make([]Group, len(listed))
	for i, v := range listed {
		if groups[i], err = parseGroup(v, fmt.Sprintf("Measure.group[%d]", i), checkFilter); err != nil {
			return nil, err
		}
	}
	return groups, nil
}

// normalise supplies a missing status. It also moves modifier extensions from a criteria element, where FHIR does not
// allow them, to its population.
func normalise(resource *fhir.Value) {
	const modifiers = "modifierExtension"
	if resource.Get("status") == nil {
		resource.Set("status", fhir.NewString("active"))
	}
	for _, group := range resource.Get("group").List() {
		for _, population := range group.Get("population").List() {
			own, misplaced := population.Get(modifiers), population.Get("criteria").Get(modifiers).List()
			if misplaced != nil && (own == nil || own.Kind == fhir.KindArray) {
				population.Set(modifiers, fhir.NewArray(slices.Concat(own.List(), misplaced)...))
				population.Get("criteria").Delete(modifiers)
			}
		}
	}
}

func parseGroup(v *fhir.Value, path string, checkFilter func(string) error) (g Group, err error) {
	if err := rejectFields(v, path); err != nil {
		return g, err
	}
	g.ID = v.Get("id").Str()
	if code := v.Get("code"); code != nil {
		g.Code = string(code.JSON())
	}
	for i, population := range v.Get("population").List() {
		path := fmt.Sprintf("%s.population[%d]", path, i)
		kind := slices.Index(populationCodes, codeIn(population.Get("code"), populationSystem))
		switch {
		case kind < 0:
			return g, unsupported(path+".code", "must be initial-population, denominator or numerator")
		case g.Populations[kind].Include != nil:
			return g, invalid(path+".code", "repeats "+populationCodes[kind])
		}
		if g.Populations[kind], err = parseCriteria(population, path, checkFilter); err != nil {
			return g, err
		}
	}
	for kind, criteria := range g.Populations {
		if criteria.Include == nil {
			return g, invalid(path+".population", "lacks "+populationCodes[kind])
		}
	}
	g.Stratifier, err = parseStratifier(v.Get("stratifier").List(), path+".stratifier")
	return g, err
}

func parseCriteria(population *fhir.Value, path string, checkFilter func(string) error) (c Criteria, err error) {
	own, err := parseFilter(population.Get("criteria"), path+".criteria", checkFilter)
	if err != nil {
		return c, err
	}
	c.Include = []string{own}
	lists := map[string]*[]string{IncludeURL: &c.Include, ExcludeURL: &c.Exclude}
	for _, field := range []fhir.Property{
		{Name: "modifierExtension", Value: population.Get("modifierExtension")},
		{Name: "extension", Value: population.Get("extension")},
		{Name: "criteria.extension", Value: population.Get("criteria").Get("extension")},
	} {
		for i, extension := range field.Value.List() {
			path, list := fmt.Sprintf("%s.%s[%d]", path, field.Name, i), lists[extension.Get("url").Str()]
			if list == nil && field.Name == "modifierExtension" {
				return c, unsupported(path+".url", "must be "+IncludeURL+" or "+ExcludeURL)
			} else if list == nil {
				continue
			}
			text, err := parseFilter(extension.Get("valueExpression"), path+".valueExpression", checkFilter)
			if err != nil {
				return c, err
			}
			*list = append(*list, text)
			if max(len(c.Include)-1, len(c.Exclude)) > maxFilters {
				return c, invalid(path, fmt.Sprintf("exceeds the limit of %d extensions of each kind", maxFilters))
			}
		}
	}
	return c, nil
}

// parseFilter returns the filter in an Expression.
func parseFilter(expression *fhir.Value, path string, checkFilter func(string) error) (string, error) {
	language, text := fold(expression.Get("language")), strings.TrimSpace(expression.Get("expression").Str())
	switch {
	case language != "application/x-fhir-query" && language != "text/x-fhir-query":
		return "", unsupported(path+".language", "must be application/x-fhir-query")
	case text == "":
		return "", invalid(path+".expression", "is required")
	}
	err := checkFilter(text)
	if issue, ok := errors.AsType[*fhir.Issue](err); ok {
		located := *issue
		located.Expression, located.Diagnostics = []string{path + ".expression"}, path+".expression: "+issue.Diagnostics
		return "", &located
	}
	return text, err
}

// parseStratifier returns the value of Group.Stratifier.
func parseStratifier(listed []*fhir.Value, path string) (string, error) {
	if len(listed) == 0 {
		return "", nil
	}
	criteria, code := listed[0].Get("criteria"), listed[0].Get("code")
	switch err := rejectFields(listed[0], path+"[0]", "component"); {
	case err != nil:
		return "", err
	case len(listed) > 1:
		return "", unsupported(path, "must have at most one stratifier")
	case fold(criteria.Get("language")) != "text/fhirpath":
		return "", unsupported(path+"[0].criteria.language", "must be text/fhirpath")
	case fold(criteria.Get("expression")) != strings.ToLower(practicePath):
		return "", unsupported(path+"[0].criteria.expression", "must be "+practicePath)
	case code == nil:
		code = fhir.Object("text", "practice")
	}
	return string(code.JSON()), nil
}

// rejectFields returns an error if an element has one of the named fields, a modifier extension or a filter. Ignoring
// any of them would give a report that is not what the client asked for.
func rejectFields(v *fhir.Value, path string, names ...string) error {
	for _, name := range append(names, "modifierExtension") {
		if field := v.Get(name); field != nil && (field.Kind != fhir.KindArray || len(field.Items) > 0) {
			return unsupported(path+"."+name, "is not supported")
		}
	}
	for i, extension := range v.Get("extension").List() {
		if url := extension.Get("url").Str(); url == IncludeURL || url == ExcludeURL {
			return unsupported(fmt.Sprintf("%s.extension[%d]", path, i), "is a filter, which belongs in a population")
		}
	}
	return nil
}

// codeIn returns, in lower case, the first code of a CodeableConcept that has the given system or none.
func codeIn(concept *fhir.Value, system string) string {
	for _, coding := range concept.Get("coding").List() {
		if has := coding.Get("system").Str(); has == system || has == "" {
			return fold(coding.Get("code"))
		}
	}
	return ""
}

func fold(v *fhir.Value) string { return strings.ToLower(strings.TrimSpace(v.Str())) }

// invalid and unsupported return client errors whose text is the field followed by the reason.
func invalid(field, reason string) error {
	issue := fhir.SpineCodes.Coded(400, "invalid", "INVALID_VALUE", "Provided value is invalid", field+" "+reason)
	issue.Expression = []string{field}
	return issue
}

func unsupported(field, reason string) error {
	issue := fhir.SpineCodes.Coded(400, "not-supported", "UNSUPPORTED_VALUE", "Unsupported value", field+" "+reason)
	issue.Expression = []string{field}
	return issue
}
