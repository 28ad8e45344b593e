package summaries

import (
	"strings"

	"vertebra/api/fhir"
)

// isDateTime reports whether s is a year, month or day, or a day with a time. Unlike FHIR's dateTime, it allows a time
// without seconds or an offset, which practice systems send.
func isDateTime(s string) bool {
	day, clock, timed := strings.Cut(s, "T")
	date, ok := fhir.ParseDate(day)
	if !ok || !timed {
		return ok
	}
	return date.Precision == fhir.ToDay && isClock(clock)
}

// isClock reports whether s has the form hh:mm[:ss[.fraction]][Z|±hh:mm].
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

// within reports whether s has the form hh:mm, within the given limits.
func within(s string, hours, minutes int) bool {
	return len(s) == 5 && s[2] == ':' && upTo(s[:2], hours) && upTo(s[3:], minutes)
}

func upTo(s string, most int) bool {
	return strings.Trim(s, "0123456789") == "" && int(s[0]-'0')*10+int(s[1]-'0') <= most
}
