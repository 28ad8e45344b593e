package summaries

import (
	"strings"

	"vertebra/api/fhir"
)

// isMoment reports whether s is a date as summaries have them: a year, a month or a
// day, or a day with a time. It is wider than FHIR's dateTime, since the systems that
// send summaries leave out seconds and offsets, and what they sent is kept as it is.
func isMoment(s string) bool {
	day, clock, timed := strings.Cut(s, "T")
	date, ok := fhir.ParseDate(day)
	if !ok || !timed {
		return ok
	}
	return date.Precision == fhir.ToDay && isClock(clock)
}

// isClock: hh:mm, with seconds and their fraction, with Z or ±hh:mm.
func isClock(s string) bool {
	if at := strings.IndexAny(s, "+-Z"); at >= 0 {
		if s[at:] != "Z" && !within(s[at+1:], 14, 59) {
			return false
		}
		s = s[:at]
	}
	whole, fraction, fractional := strings.Cut(s, ".")
	if fractional && (fraction == "" || strings.Trim(fraction, "0123456789") != "" || len(whole) != len("hh:mm:ss")) {
		return false
	}
	if len(whole) == len("hh:mm") {
		return within(whole, 23, 59)
	}
	// 60 is a leap second.
	return len(whole) == len("hh:mm:ss") && within(whole[:5], 23, 59) && whole[5] == ':' && upTo(whole[6:], 60)
}

// within reports whether s is two numbers of two digits with a colon between.
func within(s string, hours, minutes int) bool {
	return len(s) == 5 && s[2] == ':' && upTo(s[:2], hours) && upTo(s[3:], minutes)
}

func upTo(s string, most int) bool {
	return strings.Trim(s, "0123456789") == "" && int(s[0]-'0')*10+int(s[1]-'0') <= most
}
