package ods

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/directory"
)

const (
	defaultLimit = 20
	maxLimit     = 1000
	maxSyncDays  = 185
)

// search selects the organisations that pass all its filters.
type search struct {
	filters       []filter
	offset, limit int
}

type filter func(*listing) bool

func (q search) matches(l *listing) bool {
	for _, passes := range q.filters {
		if !passes(l) {
			return false
		}
	}
	return true
}

func badRequest(text string) error { return fhir.GenericError(400, "invalid", text) }

// parseSearch parses the parameters of /organisations, ignoring the case of their names and values.
func parseSearch(query url.Values, now time.Time) (search, error) {
	q, seen := search{limit: defaultLimit}, map[string]bool{}
	for _, sent := range slices.Sorted(maps.Keys(query)) {
		name, value := strings.ToLower(sent), strings.ToUpper(strings.TrimSpace(query.Get(sent)))
		valid := value != "" && len(query[sent]) == 1 && !seen[name]
		seen[name] = true
		n, notNumber := strconv.Atoi(value)
		switch name {
		case "_format":
			valid = valid && (value == "JSON" || value == "APPLICATION/JSON")
		case "limit":
			q.limit, valid = n, valid && notNumber == nil && n >= 1 && n <= maxLimit
		case "offset":
			q.offset, valid = n, valid && notNumber == nil && n >= 0
		default:
			f, ok := parseFilter(name, value, directory.Day(now))
			if f == nil {
				return q, badRequest("Unknown parameter " + fhir.Truncate(sent))
			}
			q.filters, valid = append(q.filters, f), valid && ok
		}
		if !valid {
			return q, badRequest("Invalid or repeated parameter " + sent)
		}
	}
	if len(q.filters) == 0 {
		return q, badRequest("A search needs at least one filter, such as Name or PostCode")
	}
	return q, nil
}

// postcodeFilter matches the postcodes that start with a value. A space in the value ends the district, so "LS1 3" is a
// sector of LS1. Without one, a district such as "LS13" does not match that sector.
func postcodeFilter(value string) filter {
	const inwardLength = len("3AB")
	prefix := withoutSpaces(value)
	district, _, exact := strings.Cut(value, " ")
	exact = exact || longDistrict.MatchString(value)
	return func(l *listing) bool {
		return strings.HasPrefix(l.postcode, prefix) &&
			(!exact || len(l.postcode) == len(district)+inwardLength || l.postcode == prefix)
	}
}

// longDistrict matches a postcode district with two digits.
var longDistrict = regexp.MustCompile(`^[A-Z]{1,2}[0-9]{2}$`)

// parseFilter returns the filter of a parameter, or nil for an unknown one, and reports whether the value is valid.
// An organisation has at most one relationship, so the three parameters about it can be applied separately.
func parseFilter(name, value, today string) (f filter, valid bool) {
	inactive := value == "INACTIVE"
	isStatus := inactive || value == "ACTIVE"
	switch name {
	case "name":
		return func(l *listing) bool { return strings.Contains(l.name, value) }, true
	case "postcode":
		return postcodeFilter(value), true
	case "status":
		return func(l *listing) bool { return (l.markedInactive || directory.Passed(l.closed, today)) == inactive }, isStatus
	case "orgrecordclass":
		return func(l *listing) bool { return recordClass(l.primaryRole) == value }, value == "RC1" || value == "RC2"
	case "lastchangedate":
		_, err := time.Parse(time.DateOnly, value)
		return func(l *listing) bool { return l.changed >= value }, err == nil
	case "primaryroleid":
		return func(l *listing) bool { return l.primaryRole == value }, true
	case "nonprimaryroleid":
		return func(l *listing) bool { return l.otherRole == value }, true
	case "roles":
		wanted := map[string]bool{}
		for role := range strings.SplitSeq(withoutSpaces(value), ",") {
			wanted[role] = role != ""
		}
		return func(l *listing) bool { return wanted[l.primaryRole] || wanted[l.otherRole] }, true
	case "reltypeid":
		return func(l *listing) bool { return l.parentType == value }, true
	case "targetorgid":
		return func(l *listing) bool { return l.parent == value }, true
	case "relstatus":
		return func(l *listing) bool { return l.parent != "" && directory.Passed(l.leftDate, today) == inactive }, isStatus
	}
	return nil, false
}

// parseSync parses the parameters of /sync.
func parseSync(query url.Values, now time.Time) (search, error) {
	since := ""
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if strings.EqualFold(name, "LastChangeDate") {
			since = query.Get(name)
		} else if !strings.EqualFold(name, "_format") {
			return search{}, badRequest("Unknown parameter " + fhir.Truncate(name))
		}
	}
	if since < calendar.DayOf(now).AddDays(-maxSyncDays).String() {
		return search{}, badRequest("LastChangeDate must be a date within the last " + strconv.Itoa(maxSyncDays) + " days")
	}
	return parseSearch(query, now)
}
