package demographics

import (
	"strings"
	"time"

	"vertebra/api/fhir/issues"
	"vertebra/api/fhir/params"
)

// dateRange is what one or two values of a date parameter ask for: all of them
// hold. Bounds are YYYYMMDD, both inclusive; "" is open.
type dateRange struct{ low, high string }

func (r dateRange) given() bool { return r.low != "" || r.high != "" }

// holds reports whether a date of a document is in r. A partial one counts as its first day.
func (r dateRange) holds(date string) bool {
	return date != "" && date >= r.low && (r.high == "" || date <= r.high)
}

// parseDateRange reads [eq|ge|le]YYYY-MM-DD values of parameter name. Without a
// prefix a value means eq. A range that begins with the first day of a month or year begins with the
// month or year itself, which comes before its days and may be all that is known of somebody.
func parseDateRange(name string, values []string) (dateRange, error) {
	var r dateRange
	for _, text := range values {
		prefix, date := params.CutPrefix(text)
		if _, err := time.Parse(time.DateOnly, date); err != nil {
			return dateRange{}, issues.InvalidValue(text, name)
		}
		day := strings.ReplaceAll(date, "-", "")
		if prefix.Lower() {
			r.low = max(r.low, day)
		}
		if prefix.Upper() && (r.high == "" || day < r.high) {
			r.high = day
		}
	}
	if r.low != r.high {
		r.low = strings.TrimSuffix(strings.TrimSuffix(r.low, "01"), "01")
	}
	return r, nil
}
