package tabular

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// DateOrder is the order of day, month and year where all three are numbers.
type DateOrder string

// Date orders. YearFirst rejects numeric dates that do not begin with the year.
const (
	DayFirst   DateOrder = "dmy"
	MonthFirst DateOrder = "mdy"
	YearFirst  DateOrder = "ymd"
)

// Errors for invalid or ambiguous dates.
var (
	errNoDate    = errors.New("is not a date such as 1975-04-23")
	ErrOrder     = errors.New("may be day or month first: use --dates dmy or --dates mdy")
	errTwoDigits = errors.New("has a year of two digits, so the century is ambiguous: write all four")
	errAlone     = errors.New("is a year alone, or a spreadsheet's number for a day: write it as 1975-04-23")
	errTime      = errors.New("has a time and a time zone, so the day is ambiguous: write the date alone")
)

var (
	timePattern     = regexp.MustCompile(`^(.*\d)(?:T|,? +)(\d{1,2}:\d{2}(?::\d{2}(?:[.,]\d+)?)?)(?: ?[AaPp]\.?[Mm]\.?)?( ?(?:Z|UTC|GMT|[+-]\d{2}:?\d{2}))?$`)
	midnightPattern = regexp.MustCompile(`^0?0:00(?::00(?:[.,]0+)?)?$`)
	yearPattern     = regexp.MustCompile(`^(\d{4})[-/. ](\d{1,2})[-/. ](\d{1,2})$`)
	compactPattern  = regexp.MustCompile(`^(\d{4})(\d{2})(\d{2})$`)
	numbersPattern  = regexp.MustCompile(`^(\d{1,2})[-/. ](\d{1,2})[-/. ](\d{2}|\d{4})$`)
	dayNamePattern  = regexp.MustCompile(`^(\d{1,2})(?:st|nd|rd|th)?[-/. ]*([A-Za-z]{3,9})\.?[-/., ]*(\d{2}|\d{4})$`)
	nameDayPattern  = regexp.MustCompile(`^([A-Za-z]{3,9})\.? *(\d{1,2})(?:st|nd|rd|th)?,? +(\d{4})$`)
)

// lastYear is the largest number that could be either a year or a spreadsheet's serial number (days since 1899).
const lastYear = 2200

// Date converts a cell to a FHIR date. If order is empty, a date that depends on it is rejected with ErrOrder.
func Date(cell string, order DateOrder) (string, error) {
	text := Code(cell)
	if m := timePattern.FindStringSubmatch(text); m != nil {
		if m[3] != "" && !midnightPattern.MatchString(m[2]) {
			return "", errTime
		}
		text = m[1]
	}
	if m := yearPattern.FindStringSubmatch(text); m != nil {
		return dateOf(m[1], m[2], m[3])
	}
	if m := compactPattern.FindStringSubmatch(text); m != nil {
		return dateOf(m[1], m[2], m[3])
	}
	if m := numbersPattern.FindStringSubmatch(text); m != nil {
		first, second, year := m[1], m[2], m[3]
		switch {
		case len(year) == 2:
			return "", errTwoDigits
		case order == DayFirst, order == "" && first == second:
			return dateOf(year, second, first)
		case order == MonthFirst:
			return dateOf(year, first, second)
		case order == YearFirst:
			return "", errNoDate
		}
		return "", ErrOrder
	}
	if m := dayNamePattern.FindStringSubmatch(text); m != nil {
		return readNamed(m[1], m[2], m[3])
	}
	if m := nameDayPattern.FindStringSubmatch(text); m != nil {
		return readNamed(m[2], m[1], m[3])
	}
	if IsSixDigitDate(text) {
		return "", errTwoDigits
	}
	if IsSerialDate(text) {
		days, _ := strconv.Atoi(text) // it has only digits
		if days <= lastYear {
			return "", errAlone
		}
		return time.Date(1899, time.December, 30+days, 0, 0, 0, 0, time.UTC).Format(time.DateOnly), nil
	}
	return "", errNoDate
}

// IsSerialDate reports whether the result of [Code] has the form of a spreadsheet's number for a day.
func IsSerialDate(text string) bool { return (len(text) == 4 || len(text) == 5) && isDigits(text) }

// IsSixDigitDate reports whether the result of [Code] is a date in the form DDMMYY, MMDDYY or YYMMDD.
func IsSixDigitDate(text string) bool {
	if len(text) != 6 || !isDigits(text) {
		return false
	}
	for _, layout := range []string{"020106", "010206", "060102"} {
		if _, err := time.Parse(layout, text); err == nil {
			return true
		}
	}
	return false
}

func readNamed(day, month, year string) (string, error) {
	if len(year) == 2 {
		return "", errTwoDigits
	}
	for m := time.January; m <= time.December; m++ {
		if name := strings.ToLower(month); strings.HasPrefix(strings.ToLower(m.String()), name) || m == time.September && name == "sept" {
			return dateOf(year, strconv.Itoa(int(m)), day)
		}
	}
	return "", errNoDate
}

func dateOf(year, month, day string) (string, error) {
	date, err := time.Parse("2006-1-2", year+"-"+month+"-"+day)
	if err != nil {
		return "", errNoDate
	}
	return date.Format(time.DateOnly), nil
}

// ImpliedOrder returns the only order in which a cell can be a date, or "" if it does not determine one.
func ImpliedOrder(cell string) DateOrder {
	text := Code(cell)
	if m := timePattern.FindStringSubmatch(text); m != nil {
		text = m[1]
	}
	m := numbersPattern.FindStringSubmatch(text)
	if m == nil {
		return ""
	}
	first, _ := strconv.Atoi(m[1]) // the pattern matches only digits
	second, _ := strconv.Atoi(m[2])
	switch {
	case first > 12 && second <= 12:
		return DayFirst
	case second > 12 && first <= 12:
		return MonthFirst
	}
	return ""
}
