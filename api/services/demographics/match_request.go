package demographics

import (
	"slices"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/matching"
)

// matchRequest is a POST /Patient/$match.
type matchRequest struct {
	details matching.Details
	// searches find the candidates, one for each name that is complete enough. They are ordinary searches, so they
	// disclose what GET /Patient would.
	searches    []Search
	onlyCertain bool
	count       int
}

// parseMatch parses the Parameters of Patient/$match.
func parseMatch(body []byte, caller access.Caller) (m matchRequest, err error) {
	parameters, err := parseCreateBody(body)
	if err != nil {
		return m, err
	}
	if kind := parameters.Get("resourceType"); kind.Str() != "Parameters" {
		return m, seedError(kind, "resourceType")
	}
	m.count = MaxResults
	var patient *fhir.Value
	var seen []string
	for i, p := range parameters.Get("parameter").List() {
		at, name := indexed("parameter", i)+"/", p.Get("name").Str()
		if slices.Contains(seen, name) {
			return m, seedError(p.Get("name"), at+"name")
		}
		switch seen = append(seen, name); name {
		case "resource":
			if patient = p.Get("resource"); patient.Get("resourceType").Str() != "Patient" {
				return m, seedError(patient.Get("resourceType"), at+"resource/resourceType")
			}
		case "onlyCertainMatches":
			v := p.Get("valueBoolean")
			if v == nil || v.Kind != fhir.KindBool {
				return m, seedError(v, at+"valueBoolean")
			}
			m.onlyCertain = v.Text == "true"
		case "count":
			v := p.Get("valueInteger")
			if v == nil || !isIntBetween(v, 1, 1<<31-1) {
				return m, seedError(v, at+"valueInteger")
			}
			count, _ := strconv.Atoi(v.Text)
			m.count = min(count, MaxResults)
		default:
			return m, seedError(p.Get("name"), at+"name")
		}
	}
	if patient == nil {
		return m, issues.MissingValue("parameter/resource")
	}
	if m.details, err = matchDetails(patient); err != nil {
		return m, err
	}
	return m, m.planSearches(caller)
}

// matchDetails returns the details of the Patient to match. It ignores the fields that the matcher does not compare.
func matchDetails(patient *fhir.Value) (d matching.Details, err error) {
	const at = "resource/"
	for _, list := range [...]string{"identifier", "name", "address"} {
		if v := patient.Get(list); v != nil {
			if err := checkObjects(v, at+list); err != nil {
				return d, err
			}
		}
	}
	birth, gender := patient.Get("birthDate"), patient.Get("gender")
	if _, ok := fhir.ParseDay(birth.Str()); !ok {
		return d, seedError(birth, at+"birthDate")
	}
	if gender != nil && !isGender(gender.Str()) {
		return d, seedError(gender, at+"gender")
	}
	d.Birth, d.Gender, d.Postcode = birth.Str(), gender.Str(), homeOf(patient).Get("postalCode").Str()
	if order := patient.Get("multipleBirthInteger"); order != nil && order.Kind == fhir.KindNumber {
		d.BirthOrder, _ = strconv.Atoi(order.Text) // any other number is an unknown order
	}
	for i, identifier := range patient.Get("identifier").List() {
		if d.Number == "" && isNHSNumberSystem(identifier.Get("system").Str()) {
			var ok bool
			if d.Number, ok = fhir.ReadNumber(identifier.Get("value").Str()); !ok {
				return d, seedError(identifier.Get("value"), at+indexed("identifier", i)+"/value")
			}
		}
	}
	names := patient.Get("name").List()
	if len(names) > matching.MaxNames {
		return d, issues.TooManyValues(tooLong, at+"name").WithLimit(matching.MaxNames, "names")
	}
	for _, name := range names {
		var given []string
		for _, one := range name.Get("given").List() {
			given = append(given, one.Str())
		}
		one := matching.NewName(name.Get("family").Str(), given)
		place := len(d.Names)
		if name.Get("use").Str() == "usual" { // the matcher takes the first name for the current one
			place = 0
		}
		d.Names = slices.Insert(d.Names, place, one)
	}
	return d, nil
}

// planSearches sets the searches: a fuzzy one for each name where the details allow it, and otherwise one by the family
// name. Without an NHS number, at least one must be possible.
func (m *matchRequest) planSearches(caller access.Caller) error {
	d := m.details
	for _, name := range d.Names {
		values := map[string][]string{
			paramBirth: {"eq" + d.Birth}, paramFamily: {name.Family}, paramGiven: {name.Given},
			paramPostcode: {d.Postcode}, paramHistory: {"true"},
		}
		if d.Gender == "male" || d.Gender == "female" {
			values[paramGender] = []string{d.Gender}
		}
		family, given := normalise(name.Family) != "", normalise(name.Given) != ""
		place := values[paramGender] != nil && normalisePostcode(d.Postcode) != ""
		if family && given || (family || given) && place {
			values[paramFuzzy] = []string{"true"}
		} else if !family {
			continue
		}
		search, err := ParseSearch(values, caller)
		if err != nil {
			return err
		}
		search.limit = MaxResults // the candidates decide the grade, also for a caller who receives only one
		m.searches = append(m.searches, search)
	}
	if len(m.searches) == 0 && d.Number == "" {
		return issues.InvalidSearchData(reasonMinimum)
	}
	return nil
}
