package demographics

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/access"
)

// The search parameters.
const (
	paramFamily       = "family"
	paramGiven        = "given"
	paramGender       = "gender"
	paramBirth        = "birthdate"
	paramDeath        = "death-date"
	paramPostcode     = "address-postalcode"
	paramPostcodeOld  = "address-postcode"
	paramPractice     = "general-practitioner"
	paramOrganisation = "managing-organization"
	paramEmail        = "email"
	paramPhone        = "phone"
	paramFuzzy        = "_fuzzy-match"
	paramExact        = "_exact-match"
	paramHistory      = "_history"
	paramMaxResults   = "_max-results"
	paramCount        = "_count"
	// paramNoise is accepted and ignored, as in the public sandbox.
	paramNoise = "history"
)

// The limits of a search.
const (
	// MaxResults is the default and maximum number of results.
	MaxResults = 50
	// Of these limits, the public API defines only maxFamilyCharacters.
	maxFamilyCharacters    = 35
	maxCriterionCharacters = 100
	maxGivenValues         = 10
)

// The reasons given in INVALID_SEARCH_DATA errors.
const (
	reasonMinimum      = "No searches were performed as the search criteria did not meet the minimum requirements"
	reasonFuzzyMinimum = "A fuzzy search was requested however the data given did not meet the fuzzy search criteria"
	reasonPostcodes    = "address-postalcode and address-postcode cannot both be supplied"
)

// Search is a validated patient search. It is immutable and safe for concurrent use.
type Search struct {
	caller access.Caller

	// Strings are normalised by [normalise].
	family       string
	given        []string
	gender       string
	birth, death dateRange
	postcode     string
	practice     string
	organisation string
	phone, email string

	fuzzy, exact, history bool
	limit                 int
	// counted is set if the search has _count, and so comes from a general FHIR client.
	counted bool
}

// ParseSearch authorises the caller and parses the search parameters. It returns the first error in the public API's
// order.
func ParseSearch(values map[string][]string, caller access.Caller) (Search, error) {
	s := Search{caller: caller}
	p := queryValues{values: values}
	steps := []func(queryValues) error{
		s.parseAccess, checkNames, s.parseDates, checkMultiplicity,
		s.parseSwitches, s.parseText, s.checkMinimum, checkGender,
	}
	for _, step := range steps {
		if err := step(p); err != nil {
			return Search{}, err
		}
	}
	return s, nil
}

// queryValues holds the parameters of a request.
type queryValues struct{ values map[string][]string }

func (p queryValues) first(name string) string {
	if v := p.values[name]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// plain returns the parameter's first value, normalised.
func (p queryValues) plain(name string) string { return normalise(p.first(name)) }

// parseAccess rejects patients, and applications that request more than one result.
func (s *Search) parseAccess(p queryValues) error {
	if err := Allow(OpSearch, s.caller); err != nil {
		return err
	}
	s.limit = MaxResults
	if s.caller.Mode == access.Application || s.caller.Mode == access.PrivilegedApplication {
		s.limit = 1
		if v, ok := p.values[paramMaxResults]; ok && !slices.Equal(v, []string{"1"}) {
			// The public API gives this INVALID_VALUE its own status, type and display text.
			i := issues.NewIssue(issues.CodeInvalidValue, "Your app has insufficient permissions to perform this search. Please contact support.")
			i.Status, i.Type = 403, "token"
			i.Coding.Display = "Cannot retrieve more than one result with " + string(s.caller.Mode) + " access token"
			return i
		}
	}
	return nil
}

func checkNames(p queryValues) error {
	if len(p.values) == 0 {
		return issues.UnsupportedService()
	}
	var unknown []string
	for name := range p.values {
		switch name {
		case paramFamily, paramGiven, paramGender, paramBirth, paramDeath, paramPostcode, paramPostcodeOld,
			paramPractice, paramOrganisation, paramEmail, paramPhone, paramFuzzy, paramExact, paramHistory,
			paramMaxResults, paramCount, paramNoise:
		default:
			unknown = append(unknown, name)
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	slices.Sort(unknown)
	return issues.AdditionalProperties(unknown...)
}

// parseDates parses the dates of birth and death. It reports a malformed date before a missing birth date.
func (s *Search) parseDates(p queryValues) (err error) {
	if s.birth, err = parseDateRange(paramBirth, p.values[paramBirth]); err != nil {
		return err
	}
	if s.death, err = parseDateRange(paramDeath, p.values[paramDeath]); err != nil {
		return err
	}
	// For a fuzzy search, checkMinimum reports a different error.
	if fuzzy, _ := p.boolean(paramFuzzy); !s.birth.given() && !fuzzy {
		return issues.MissingValue("birth_date/birth_date_range_start/birth_date_range_end")
	}
	return nil
}

// checkMultiplicity rejects a parameter with too many values.
func checkMultiplicity(p queryValues) error {
	for _, name := range slices.Sorted(maps.Keys(p.values)) {
		most := 1
		switch name {
		case paramBirth, paramDeath:
			most = 2
		case paramGiven:
			most = maxGivenValues
		case paramNoise:
			continue
		}
		if len(p.values[name]) > most {
			list := fhir.NewArray()
			for _, v := range p.values[name] {
				list.Items = append(list.Items, fhir.NewString(v))
			}
			return tooManyValues(list, name, most)
		}
	}
	return nil
}

func (s *Search) parseSwitches(p queryValues) (err error) {
	if s.fuzzy, err = p.boolean(paramFuzzy); err != nil {
		return err
	}
	if s.exact, err = p.boolean(paramExact); err != nil {
		return err
	}
	if s.history, err = p.boolean(paramHistory); err != nil {
		return err
	}
	s.history = s.history || s.fuzzy // a fuzzy search always includes history
	var ok bool
	if s.limit, ok = params.Limit(p.first(paramMaxResults), s.limit, MaxResults); !ok {
		return issues.InvalidValue(p.first(paramMaxResults), paramMaxResults).
			WithDetail(fmt.Sprintf("%s must be a number from 1 to %d", paramMaxResults, MaxResults))
	}
	s.counted = len(p.values[paramCount]) > 0
	s.limit, err = limitByCount(s.limit, p.values[paramCount])
	return err
}

// tooMany returns the issue for a search with more matches than it may return or examine. The national API gives that
// the status 200, which a general FHIR library takes for no match. Only such a library sends _count, and gets an error.
func (s Search) tooMany() error {
	issue := issues.TooManyMatches()
	if s.counted {
		issue.Status, issue.Severity = 422, "error"
	}
	return issue
}

// limitByCount returns the smaller of limit and the value of _count, if there is one.
func limitByCount(limit int, values []string) (int, error) {
	text := strings.Join(values, ",")
	count, ok := params.Limit(text, limit, math.MaxInt)
	if !ok {
		return 0, issues.InvalidValue(text, paramCount)
	}
	return min(limit, count), nil
}

func (p queryValues) boolean(name string) (bool, error) {
	switch text := p.first(name); strings.ToLower(text) {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	default:
		return false, issues.InvalidValue(text, name)
	}
}

func (s *Search) parseText(p queryValues) error {
	for _, name := range []string{paramFamily, paramGiven, paramPostcode, paramPostcodeOld,
		paramPractice, paramOrganisation, paramEmail, paramPhone} {
		most := maxCriterionCharacters
		if name == paramFamily {
			most = maxFamilyCharacters
		}
		for _, v := range p.values[name] {
			if utf8.RuneCountInString(v) > most {
				return issues.InvalidValue(v, name).WithLimit(most, "characters")
			}
			if !utf8.ValidString(v) {
				return issues.InvalidValue(v, name)
			}
		}
	}
	if len(p.values[paramPostcode]) > 0 && len(p.values[paramPostcodeOld]) > 0 {
		return issues.InvalidSearchData(reasonPostcodes)
	}
	s.family = p.plain(paramFamily)
	s.postcode = normalisePostcode(p.first(paramPostcode) + p.first(paramPostcodeOld))
	s.practice, s.organisation = p.plain(paramPractice), p.plain(paramOrganisation)
	s.email, s.phone = p.plain(paramEmail), p.plain(paramPhone)
	s.gender = genderLetter(p.first(paramGender))
	for _, v := range p.values[paramGiven] {
		if name := normalise(v); name != "" {
			s.given = append(s.given, name)
		}
	}
	return nil
}

// checkMinimum rejects a search with too few criteria or a misplaced wildcard. Both get the same error.
func (s *Search) checkMinimum(queryValues) error {
	if s.fuzzy {
		family, given := s.family != "", len(s.given) > 0
		place := s.gender != "" && s.postcode != ""
		enough := family && given || family && place || given && place
		if !enough || !s.birth.given() || s.hasWildcard() {
			return issues.InvalidSearchData(reasonFuzzyMinimum)
		}
		return nil
	}
	if s.family == "" || wildcardTooEarly(s.family) || wildcardTooEarly(s.postcode) {
		return issues.InvalidSearchData(reasonMinimum)
	}
	return nil
}

func (s *Search) hasWildcard() bool {
	return isWildcard(s.family) || isWildcard(s.postcode) || slices.ContainsFunc(s.given, isWildcard)
}

func isWildcard(s string) bool { return strings.Contains(s, "*") }

// wildcardTooEarly reports whether a wildcard is among the first two characters.
func wildcardTooEarly(s string) bool {
	before, _, found := strings.Cut(s, "*")
	return found && utf8.RuneCountInString(before) < familyPrefixLength
}

// checkGender runs last, as in the public API.
func checkGender(p queryValues) error {
	if text := p.first(paramGender); text != "" && !isGender(text) {
		return issues.InvalidValue(text, paramGender)
	}
	return nil
}
