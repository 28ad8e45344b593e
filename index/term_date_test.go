package index

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// Every value in a range has one of the range's terms, even if it is not a valid date.
func TestDateTermsCoverTheirRange(t *testing.T) {
	date := rapid.OneOf(rapid.StringMatching(`19(69|7[0-3])(0[1-9]|1[0-2])(0[1-9]|[12][0-9]|3[01])`), dateValue())
	low := rapid.OneOf(date, rapid.StringMatching(`19(69|7[0-3])(0[1-9]|1[0-2])?`)) // a lower bound may be a year or month
	ask := termBuilder{profile: 1, field: birth}
	property.Check(t, func(t *rapid.T) {
		value, bounds := date.Draw(t, "value"), []string{low.Draw(t, "low"), date.Draw(t, "high")}
		terms, ok := ask.dates(&Criterion{Op: Range, Values: bounds})
		if !ok || !inRange(value, bounds) {
			return
		}
		if len(terms) > 3*12+lastYear-firstYear {
			t.Fatalf("%d terms", len(terms))
		}
		has := false
		TermSpec{Field: birth, Kind: TermDate}.of(1, value, func(profile uint8, f Field, kind byte, value string) {
			has = has || slices.Contains(terms, term(profile, f, kind, value))
		})
		if !has {
			t.Fatalf("%s in %s to %s: none of %q", value, bounds[0], bounds[1], terms)
		}
	})
}
