package validate

import (
	"strings"
	"time"

	"vertebra/api/fhir"
)

const (
	dayLength    = len("2006-01-02")
	minuteLength = len("2006-01-02T15:04")
	secondLength = len("2006-01-02T15:04:05")
)

// twoDigits returns the number that s has at the index i, or -1 if there are not two digits.
func twoDigits(s string, i int) int {
	if len(s) < i+2 || !isDigit(s[i]) || !isDigit(s[i+1]) {
		return -1
	}
	return int(s[i]-'0')*10 + int(s[i+1]-'0')
}

// hasPart reports whether s has the separator at the index i, followed by two digits in the given range.
func hasPart(s string, i int, separator byte, least, most int) bool {
	n := twoDigits(s, i+1)
	return n >= least && n <= most && s[i] == separator
}

// isDate reports whether s is a year, a month or a day of the calendar.
func isDate(s string) bool {
	century, year := twoDigits(s, 0), twoDigits(s, 2)
	if century < 0 || year < 0 || century+year == 0 {
		return false
	}
	switch len(s) {
	case len("2006"):
		return true
	case len("2006-01"):
		return hasPart(s, 4, '-', 1, 12)
	case dayLength:
		return hasPart(s, 4, '-', 1, 12) && hasPart(s, 7, '-', 1, daysIn(century*100+year, twoDigits(s, 5)))
	}
	return false
}

func daysIn(year, month int) int {
	return time.Date(year, time.Month(month)+1, 0, 0, 0, 0, 0, time.UTC).Day()
}

// hasMinute reports whether s starts with a valid hh:mm.
func hasMinute(s string) bool {
	hour := twoDigits(s, 0)
	return hour >= 0 && hour <= 23 && hasPart(s, 2, ':', 0, 59)
}

// cutTime removes hh:mm:ss and an optional fraction from the start of s. FHIR allows a leap second.
func cutTime(s string) (rest string, ok bool) {
	if !hasMinute(s) || !hasPart(s, 5, ':', 0, 60) {
		return "", false
	}
	rest = s[len("15:04:05"):]
	if len(rest) > 1 && rest[0] == '.' && isDigit(rest[1]) {
		rest = strings.TrimLeft(rest[1:], "0123456789")
	}
	return rest, true
}

// isZone reports whether s is Z or an offset. FHIR limits the offset to 14 hours, but published national examples
// exceed that, so any two digits are accepted.
func isZone(s string) bool {
	return s == "Z" || len(s) == len("+01:00") && (s[0] == '+' || s[0] == '-') && twoDigits(s, 1) >= 0 && hasPart(s, 3, ':', 0, 99)
}

// cutDay removes a valid day and the letter T from the start of s.
func cutDay(s string) (rest string, ok bool) {
	if len(s) <= dayLength || s[dayLength] != 'T' || !isDate(s[:dayLength]) {
		return "", false
	}
	return s[dayLength+1:], true
}

// isInstant reports whether s has a day, a time with seconds, and a zone.
func isInstant(s string) bool {
	clock, _ := cutDay(s)
	zone, ok := cutTime(clock)
	return ok && isZone(zone)
}

// isShortInstant is like isInstant, but the seconds and the zone are optional.
func isShortInstant(s string) bool {
	clock, _ := cutDay(s)
	if !hasMinute(clock) {
		return false
	}
	zone, ok := cutTime(clock)
	if !ok {
		zone = s[minuteLength:]
	}
	return zone == "" || isZone(zone)
}

// ParseInstant returns the time of an instant, and reports whether s is one that [Rules.Check] accepts.
func ParseInstant(s string) (time.Time, bool) {
	if !isInstant(s) {
		return time.Time{}, false
	}
	return instant(s), true
}

// instant converts a string that satisfies isInstant. Unlike time.Parse, it accepts leap seconds and any offset.
func instant(s string) time.Time {
	zone, _ := cutTime(s[dayLength+1:])
	t := time.Date(twoDigits(s, 0)*100+twoDigits(s, 2), time.Month(twoDigits(s, 5)), twoDigits(s, 8),
		twoDigits(s, 11), twoDigits(s, 14), twoDigits(s, 17), 0, time.UTC)
	fraction, unit := strings.TrimPrefix(s[secondLength:len(s)-len(zone)], "."), time.Second
	for i := range min(len(fraction), 9) {
		unit /= 10
		t = t.Add(time.Duration(fraction[i]-'0') * unit)
	}
	if zone == "Z" {
		return t
	}
	offset := time.Duration(twoDigits(zone, 1))*time.Hour + time.Duration(twoDigits(zone, 4))*time.Minute
	if zone[0] == '+' {
		offset = -offset
	}
	return t.Add(offset)
}

// endsBeforeStart reports whether a period with two valid bounds runs backwards.
//
// Two times are compared as instants. Otherwise the bounds are compared at the precision that both have. A date has no
// zone, so such a period is accepted if it is in order either as it is written or in British time.
func endsBeforeStart(start, end string) bool {
	if len(start) > dayLength && len(end) > dayLength {
		return instant(end).Before(instant(start))
	}
	if n := min(len(start), len(end)); end[:n] >= start[:n] {
		return false
	}
	from, fromOK := fhir.ParseDateTime(start)
	to, toOK := fhir.ParseDateTime(end)
	return !fromOK || !toOK || to.EndsBefore(from)
}
