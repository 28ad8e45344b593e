package demographics

import (
	"regexp"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/visibility"
)

// Visibility returns the visibility rules of a Patient. viewOf lists the parts that are shown at each confidentiality,
// and Search.discloses keeps a search from matching on the others.
func Visibility() []visibility.Rule {
	return []visibility.Rule{{
		Type:           "Patient",
		Unrestricted:   visibility.Read | visibility.Export | visibility.PseudonymisedExport | visibility.WholeRecord,
		Restricted:     visibility.Read | visibility.Export | visibility.WholeRecord,
		VeryRestricted: visibility.Read | visibility.WholeRecord,
		OwnRecord:      true,
		Pseudonymised: visibility.Projection{Elements: visibility.Elements{
			"gender":              visibility.OneOf("male", "female", "other", "unknown"),
			"birthDate":           datePrefix("2006"),
			"deceasedDateTime":    datePrefix("2006-01"),
			"address":             homeDistrict,
			"generalPractitioner": visibility.Organisation,
		}},
		// The filter "age" needs the day of birth, and "deceased" also counts deaths without a date. No other filter
		// reveals these elements: exports reject "_content", and a "birthdate" that is finer than a year.
		Filterable: []string{"birthDate", "deceasedBoolean", "extension"},
	}}
}

// datePrefix keeps as much of a date as the layout has.
func datePrefix(layout string) visibility.Keep {
	return func(v gjson.Result) *fhir.Value {
		if v.Str == "" {
			return nil
		}
		return fhir.NewString(v.Str[:min(len(v.Str), len(layout))])
	}
}

// districtOfPostcode captures the outward code of a postcode that is whole, or is cut off at or after its space.
var districtOfPostcode = regexp.MustCompile(`^([A-Z]{1,2}\d[A-Z\d]?)( *\d[A-Z]{2}| +\d[A-Z]?)?$`)

// homeDistrict keeps the postcode district of the home address.
func homeDistrict(addresses gjson.Result) *fhir.Value {
	postcode := strings.ToUpper(strings.TrimSpace(addresses.Get(`#(use=="home").postalCode`).Str))
	match := districtOfPostcode.FindStringSubmatch(postcode)
	if match == nil {
		return nil
	}
	return fhir.Array(fhir.Object("postalCode", match[1]))
}
