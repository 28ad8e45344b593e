package calendar

import "time"

const dayLength = len(time.DateOnly)

// Parse reads a FHIR date, dateTime or instant of any precision. A date, and a time without an offset, are British.
//
// Parse reads values and does not validate them. Beyond FHIR's forms, it accepts a time without seconds or without an
// offset, as search parameters do. A leap second counts as the second before it.
func Parse(text string) (Span, bool) {
	first, last, precision := parseDate(text[:min(len(text), dayLength)])
	switch {
	case precision == 0:
		return Span{}, false
	case len(text) <= dayLength:
		return Span{first.Start(), last.End(), precision}, true
	}
	return parseTime(first, text[dayLength:])
}

// ParseDay reads a full date such as 2010-10-22. It rejects partial dates and times.
func ParseDay(text string) (Day, bool) {
	day, _, precision := parseDate(text)
	if precision != ToDay {
		return 0, false
	}
	return day, true
}

// ParseDays reads a FHIR date such as 2010, 2010-10 or 2010-10-22, and returns the first and the last day that it can
// mean. It rejects times.
func ParseDays(text string) (first, last Day, ok bool) {
	first, last, precision := parseDate(text)
	return first, last, precision != 0
}

// parseDate returns the days that a date covers. The precision is zero if the text is not a date.
func parseDate(text string) (first, last Day, precision Precision) {
	century, rest := field(text, 0, 99), field(text, 2, 99)
	if century < 0 || rest < 0 {
		return 0, 0, 0
	}
	year := 100*century + rest
	if len(text) == len("2006") {
		return Date(year, time.January, 1), Date(year, time.December, 31), ToYear
	}
	month := time.Month(field(text, 5, 12))
	if month < 1 || text[4] != '-' {
		return 0, 0, 0
	}
	first, last = Date(year, month, 1), Date(year, month+1, 0)
	if len(text) == len("2006-01") {
		return first, last, ToMonth
	}
	day := field(text, 8, int(last-first)+1)
	if day < 1 || text[7] != '-' || len(text) != dayLength {
		return 0, 0, 0
	}
	first = first.AddDays(day - 1)
	return first, first, ToDay
}

// parseTime reads the text that follows a full date, from the T onwards.
func parseTime(day Day, text string) (Span, bool) {
	hour, minute := field(text, 1, 23), field(text, 4, 59)
	if hour < 0 || minute < 0 || text[0] != 'T' || text[3] != ':' {
		return Span{}, false
	}
	clock := time.Duration(hour)*time.Hour + time.Duration(minute)*time.Minute
	precision, length, zone := ToMinute, time.Minute, text[len("T15:04"):]
	if second := field(zone, 1, 60); second >= 0 && zone[0] == ':' {
		var fraction time.Duration
		fraction, length, zone = cutFraction(zone[len(":05"):])
		clock += time.Duration(min(second, 59))*time.Second + fraction
		precision = ToSecond
	}
	if zone == "" {
		start := day.At(clock)
		return Span{start, start.Add(length), precision}, true
	}
	offset, ok := parseOffset(zone)
	if !ok {
		return Span{}, false
	}
	start := day.UTC().Add(clock - offset)
	return Span{start, start.Add(length), precision}, true
}

// cutFraction removes a leading fraction of a second, if there is one. It also returns the unit of the last digit.
func cutFraction(text string) (fraction, unit time.Duration, rest string) {
	unit = time.Second
	if len(text) < 2 || text[0] != '.' || !isDigit(text[1]) {
		return 0, unit, text
	}
	for rest = text[1:]; rest != "" && isDigit(rest[0]); rest = rest[1:] {
		if unit > time.Nanosecond {
			unit /= 10
			fraction += time.Duration(rest[0]-'0') * unit
		}
	}
	return fraction, unit, rest
}

// parseOffset reads Z or an offset such as +01:00. Its limits are those of [time.Parse].
func parseOffset(text string) (offset time.Duration, ok bool) {
	if text == "Z" {
		return 0, true
	}
	hours, minutes := field(text, 1, 24), field(text, 4, 60)
	if hours < 0 || minutes < 0 || len(text) != len("+01:00") || text[3] != ':' {
		return 0, false
	}
	offset = time.Duration(hours)*time.Hour + time.Duration(minutes)*time.Minute
	if text[0] == '-' {
		return -offset, true
	}
	return offset, text[0] == '+'
}

// field returns the two-digit number at an index of text, or -1 if there is none or it is above limit.
func field(text string, at, limit int) int {
	if len(text) < at+2 || !isDigit(text[at]) || !isDigit(text[at+1]) {
		return -1
	}
	n := 10*int(text[at]-'0') + int(text[at+1]-'0')
	if n > limit {
		return -1
	}
	return n
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
