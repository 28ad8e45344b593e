package dos

import (
	"math"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
)

// ageRange holds the inclusive limits of a service. It admits nobody if a limit could not be read.
type ageRange struct{ low, high ageLimit }

// ageLimit is an age in a unit. n is NaN if the limit could not be read, so that every comparison fails.
type ageLimit struct {
	n    float64
	unit calendar.Unit
}

func unreadableLimit() ageLimit { return ageLimit{math.NaN(), calendar.Years} }

// agesOf returns the age range of a HealthcareService. Without one, the service admits every age.
func agesOf(resource *fhir.Value) ageRange {
	ages := ageRange{ageLimit{0, calendar.Years}, ageLimit{math.Inf(1), calendar.Years}}
	extension := extensionOf(resource, ageExtension)
	if extension == nil {
		return ages
	}
	limits := extension.Get("valueRange")
	if limits == nil || limits.Kind != fhir.KindObject {
		return ageRange{unreadableLimit(), unreadableLimit()}
	}
	for _, p := range limits.Properties {
		switch {
		case isAbsent(p.Value), p.Name == "id", p.Name == "extension":
		case p.Name == "low":
			ages.low = parseLimit(p.Value, ">=", math.Ceil)
		case p.Name == "high":
			ages.high = parseLimit(p.Value, "<=", math.Floor)
		default: // such as "min"
			return ageRange{unreadableLimit(), unreadableLimit()}
		}
	}
	return ages
}

// parseLimit reads a Quantity whose only permitted comparator is the one that its side of the range implies. It
// converts a fraction to a smaller unit, and then rounds it inwards.
func parseLimit(quantity *fhir.Value, comparator string, round func(float64) float64) ageLimit {
	value := quantity.Get("value")
	n := decimal(value)
	if value != nil && value.Kind == fhir.KindString {
		n = parseDecimal(strings.TrimSpace(value.Text))
	}
	unit, known := unitOf(quantity)
	if stated := quantity.Get("comparator"); !known || n < 0 || !isAbsent(stated) && stated.Str() != comparator {
		return unreadableLimit()
	}
	if n == math.Trunc(n) {
		return ageLimit{n, unit}
	}
	switch unit {
	case calendar.Years:
		n, unit = n*12, calendar.Months
	case calendar.Months:
		n, unit = n*365.25/12, calendar.Days
	case calendar.Weeks:
		n, unit = n*7, calendar.Days
	}
	return ageLimit{round(math.Round(n*100) / 100), unit} // 0.1667 years are two months
}

// unitOf returns the unit that a Quantity's code names, or else its unit. Without either, it is years.
func unitOf(quantity *fhir.Value) (unit calendar.Unit, known bool) {
	stated := false
	for _, name := range []*fhir.Value{quantity.Get("code"), quantity.Get("unit")} {
		word := strings.ToLower(strings.TrimSpace(name.Str()))
		switch strings.TrimSuffix(strings.TrimSuffix(word, "(s)"), "s") {
		case "a", "y", "yr", "year":
			return calendar.Years, true
		case "mo", "mth", "month":
			return calendar.Months, true
		case "wk", "week":
			return calendar.Weeks, true
		case "d", "day":
			return calendar.Days, true
		}
		stated = stated || word != "" || !isAbsent(name) && name.Kind != fhir.KindString
	}
	return calendar.Years, !stated
}

// admits reports whether a patient is within the range on a day, counting whole units of each limit.
func (r ageRange) admits(born, today calendar.Day) bool {
	age := func(l ageLimit) float64 { return float64(max(0, calendar.Age(born, today, l.unit))) }
	return r.low.n <= age(r.low) && age(r.high) <= r.high.n
}

// admitsYears reports whether a patient who is exactly so many years old is within the range.
func (r ageRange) admitsYears(years int) bool {
	return r.low.years() <= float64(years) && float64(years) <= r.high.years()
}

func (l ageLimit) years() float64 {
	switch l.unit {
	case calendar.Months:
		return l.n / 12
	case calendar.Weeks:
		return l.n / 52
	case calendar.Days:
		return l.n / 365
	}
	return l.n
}
