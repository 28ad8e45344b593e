package dos

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/rest"
)

// Defaults and limits of a search.
const (
	defaultKM, maxKM       = 37.5 * KMPerMile, 100 * KMPerMile
	defaultCount, maxCount = 20, 100
	maxCodes               = 50
	maxAge                 = 150
)

const providerParameter = "organization.identifier"

// criteria returns the names of the parameters that select services, except for providerParameter.
func criteria() []string {
	return []string{"service-type", "specialty", "location.near", "postcode", "distance", "age", "open-at", "capacity"}
}

// parseQuery parses the parameters of a search. The caller looks up the postcode and opens the cursor.
func parseQuery(sent map[string]string, now time.Time) (Query, error) {
	q := Query{WithinKM: defaultKM, Count: defaultCount}
	for _, name := range append(criteria(), paging.CountParameter) {
		if value, ok := sent[name]; ok {
			if err := q.set(name, value, now); err != nil {
				return q, rest.Invalid(name + " " + err.Error())
			}
		}
	}
	if token, ok := sent[providerParameter]; ok {
		var err error
		if q.Provider, err = rest.ParseOrganisation(token, providerParameter); err != nil {
			return q, err
		}
	}
	switch format, hasFormat := sent[params.Format]; {
	case hasFormat && !params.IsJSON(format):
		return q, rest.Invalid(params.Format + " must be json, application/json or application/fhir+json")
	case q.Types == nil && q.Specialties == nil && q.Provider == "":
		return q, rest.Invalid("The search needs service-type or specialty, or else organization.identifier")
	case sent["postcode"] != "" && q.From != nil:
		return q, rest.Invalid("postcode cannot be combined with location.near")
	case sent["postcode"] == "" && sent["distance"] != "":
		return q, rest.Invalid("distance needs a postcode")
	}
	return q, nil
}

// set parses one parameter. Its error completes a sentence that begins with the name, and never quotes the value.
func (q *Query) set(name, value string, now time.Time) (err error) {
	if value == "" {
		return errors.New("is empty")
	}
	switch name {
	case "service-type":
		q.Types, err = parseCodes(value)
	case "specialty":
		q.Specialties, err = parseCodes(value)
	case "location.near":
		q.From, q.WithinKM, err = parseNear(value)
	case "distance":
		q.WithinKM, err = parseDistance(value, 1)
	case "age":
		age, err := strconv.Atoi(value)
		if err != nil || age < 0 || age > maxAge {
			return fmt.Errorf("must be a whole number of years from 0 to %d", maxAge)
		}
		q.Age = &age
	case "open-at":
		q.OpenAt, err = parseInstant(value, now)
	case "capacity":
		q.Capacities = slices.Compact(slices.Sorted(slices.Values(split(strings.ToLower(value), ","))))
		if slices.ContainsFunc(q.Capacities, func(status string) bool { return !isCapacity(status) }) {
			return errors.New("must be any of green, amber and red, separated by commas")
		}
	case paging.CountParameter:
		count, ok := params.Limit(value, defaultCount, math.MaxInt)
		if !ok {
			return errors.New("must be a positive whole number")
		}
		q.Count = min(count, maxCount)
	}
	return err
}

// split splits a value and trims the parts.
func split(value, separator string) []string {
	parts := strings.Split(value, separator)
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

func parseCodes(value string) ([]AnyOf, error) {
	var codes AnyOf
	for _, token := range split(value, ",") {
		system, code, hasSystem := params.Token(token)
		if code == "" || hasSystem && system == "" || strings.Contains(code, "|") || len(codes) == maxCodes {
			return nil, fmt.Errorf("must have 1 to %d of CODE or SYSTEM|CODE, separated by commas", maxCodes)
		}
		codes = append(codes, Code{system, code})
	}
	return []AnyOf{codes}, nil
}

func parseNear(value string) (from *directory.Position, km float64, err error) {
	parts := split(value, "|")
	if len(parts) < 2 || len(parts) > 4 {
		return nil, 0, errors.New("must be LATITUDE|LONGITUDE, optionally followed by |DISTANCE and |UNIT")
	}
	parts = append(parts, "", "")
	from = &directory.Position{Latitude: parseDecimal(parts[0]), Longitude: parseDecimal(parts[1])}
	if err := from.Validate(); err != nil {
		return nil, 0, fmt.Errorf("is invalid: %w", err)
	}
	switch strings.ToLower(parts[3]) {
	case "", "km":
		km, err = parseDistance(parts[2], 1)
	case "mi", "[mi_i]":
		km, err = parseDistance(parts[2], KMPerMile)
	default:
		err = errors.New("must have the unit km or mi")
	}
	return from, km, err
}

func parseDistance(text string, kmPerUnit float64) (float64, error) {
	if text == "" {
		return defaultKM, nil
	}
	n := parseDecimal(text)
	if math.IsNaN(n) || n < 0 || math.Round(n*kmPerUnit*millimetresPerKM) > maxKM*millimetresPerKM {
		return 0, fmt.Errorf("must give a distance from 0 to %.1f km, which is 100 miles", maxKM)
	}
	return max(n*kmPerUnit, math.SmallestNonzeroFloat64), nil // in a Query, 0 is unlimited
}

func parseInstant(value string, now time.Time) (*time.Time, error) {
	if strings.EqualFold(value, "now") {
		return &now, nil
	}
	d, ok := fhir.ParseDateTime(strings.ReplaceAll(value, " ", "+")) // an unescaped plus arrives as a space
	if !ok || d.Offset == "" {
		return nil, errors.New("must be now, or a time with an offset such as 2027-07-02T18:30:00+01:00")
	}
	return &d.Time, nil
}
