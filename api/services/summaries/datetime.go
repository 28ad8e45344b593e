package summaries

import (
	"bytes"
	"cmp"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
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

// completeInstants returns a stored summary in which every meta.lastUpdated is a full instant, as FHIR requires. It
// copies the summary only if it changes it. A summary is compact JSON, in which no string has an unescaped quote.
func completeInstants(summary []byte) []byte {
	const field = `"lastUpdated":"`
	var completed []byte
	copied := 0
	for at := 0; ; {
		before, _, found := bytes.Cut(summary[at:], []byte(field))
		if !found {
			break
		}
		at += len(before) + len(field)
		value, _, _ := bytes.Cut(summary[at:], []byte(`"`))
		if full := fullInstant(string(value)); full != string(value) {
			completed = append(append(completed, summary[copied:at]...), full...)
			copied = at + len(value)
		}
	}
	if completed == nil {
		return summary
	}
	return append(completed, summary[copied:]...)
}

// fullInstant completes a date or time with the start of the period that it names, and with the British offset. It
// returns any other text unchanged.
func fullInstant(text string) string {
	local, zone := text, ""
	if _, clock, timed := strings.Cut(text, "T"); timed {
		if at := strings.IndexAny(clock, "+-Z"); at >= 0 {
			zone = clock[at:]
			local = strings.TrimSuffix(text, zone)
		}
	}
	const earliest = "0001-01-01T00:00:00"
	if zone != "" && len(local) >= len(earliest) || !isDateTime(local) {
		return text
	}
	local += earliest[min(len(local), len(earliest)):]
	british, _ := calendar.Parse(local)
	utc, _ := calendar.Parse(local + "Z")
	offset := "+00:00"
	if utc.Start.Sub(british.Start) == time.Hour {
		offset = "+01:00"
	}
	return local + cmp.Or(zone, offset)
}
