package bulk

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/service"
)

var (
	// A district is the outward part of a postcode: one or two letters, a digit, and perhaps another digit or letter.
	// The inward part is a digit and two letters; a filter may have only its beginning.
	spacedPostcode  = regexp.MustCompile(`^([A-Z]{1,2}[0-9][A-Z0-9]?) ([0-9][A-Z]{0,2})$`)
	compactPostcode = regexp.MustCompile(`^([A-Z]{1,2}[0-9][A-Z0-9]?)([0-9][A-Z]{0,2})?$`)
	postcodeArea    = regexp.MustCompile(`^[A-Z]{1,2}$`)
)

// postcodeParts is a postcode, or the beginning of one, in upper case and without spaces.
type postcodeParts struct {
	compact string
	// district is empty if the text does not start with one, as in "LS" or a foreign postcode.
	district string
}

// parsePostcode finds the district. Without a space it takes the longest district that leaves a valid rest: "LS16" and
// "LS163" are in LS16, and "LS16A" is in LS1. A plus sign stands for a space, as it does in a query string.
func parsePostcode(text string) postcodeParts {
	fields := strings.Fields(strings.ToUpper(strings.ReplaceAll(text, "+", " ")))
	p := postcodeParts{compact: strings.Join(fields, "")}
	parts := spacedPostcode.FindStringSubmatch(strings.Join(fields, " "))
	if parts == nil {
		parts = compactPostcode.FindStringSubmatch(p.compact)
	}
	if parts != nil {
		p.district = parts[1]
	}
	return p
}

// isFinerThanDistrict reports whether a filter value could tell apart two addresses of one district.
func isFinerThanDistrict(value string) bool {
	p := parsePostcode(value)
	return p.compact != p.district && !postcodeArea.MatchString(p.compact)
}

// postcode matches the beginning of any address's postcode. Once the value has a complete district, the address must
// be in that district: "LS16" does not match LS1 6AE, and "LS1 6" does not match LS16 5AB. "LS1" is also the beginning
// of other districts, and matches both. A temporary address that has ended does not match.
func postcode(value string) predicate {
	asked := parsePostcode(value)
	if asked.compact == "" {
		return nil
	}
	oneDigit := asked.compact == asked.district && postcodeArea.MatchString(asked.district[:len(asked.district)-1])
	anyDistrict := asked.district == "" || oneDigit
	return func(r service.Resource, now time.Time) bool {
		return slices.ContainsFunc(gjson.GetBytes(r.Body, "address").Array(), func(address gjson.Result) bool {
			v := address.Get("postalCode")
			// The cheap comparison comes first, because an export runs this for every person.
			return strings.HasPrefix(strings.ToUpper(strings.Join(strings.Fields(v.Str), "")), asked.compact) &&
				(anyDistrict || parsePostcode(v.Str).district == asked.district) &&
				(address.Get("use").Str != "temp" || !calendar.HasEnded(address.Get("period.end").Str, now))
		})
	}
}
