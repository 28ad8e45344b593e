package demographics

import (
	"strings"
	"time"

	"vertebra/api/fhir/issues"
	"vertebra/api/fhir/params"
)

// dateRange is the intersection of a date parameter's values. The bounds are inclusive, in the form YYYYMMDD, and empty
// if open.
type dateRange struct{ low, high string }

func (r dateRange) given() bool { return r.low != "" || r.high != "" }

// holds reports whether r contains a document's date. A partial date counts as its first day.
func (r dateRange) holds(date string) bool {
	return date != "" && date >= r.low && (r.high == "" || date <= r.high)
}

// parseDateRange parses values of the form [eq|ge|le]YYYY-MM-DD. A range that starts on the first day of a month or
// year is extended to include that partial date, which sorts before its days.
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
