package web

import (
	"fmt"
	"math"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"vertebra/api/fhir/calendar"
)

// Number formats an NHS number in groups of 3, 3 and 4 digits.
func Number(digits string) string {
	if len(digits) != 10 {
		return digits
	}
	return digits[:3] + " " + digits[3:6] + " " + digits[6:]
}

// Date formats a FHIR date or time in the British clinical style, 14-Mar-1962, without adding precision. It returns
// other text unchanged.
func Date(text string) string {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return calendar.Local(t).Format("02-Jan-2006, 15:04")
	}
	if t, err := time.Parse(time.DateOnly, text); err == nil {
		return t.Format("02-Jan-2006")
	}
	if t, err := time.Parse("2006-01", text); err == nil {
		return t.Format("Jan-2006")
	}
	return text
}

// day is Date without the time.
func day(text string) string {
	day, _, _ := strings.Cut(Date(text), ",")
	return day
}

// count formats a number and a noun, in the plural if necessary.
func count(n int, noun string) string { return english.Plural(n, noun, "") }

// Figure formats a non-negative number with thousands separators, or with one decimal if it is below ten.
func Figure(value float64) string {
	if value < 10 {
		return strings.TrimSuffix(fmt.Sprintf("%.1f", value), ".0")
	}
	return humanize.Comma(int64(math.Round(value)))
}

// Latency formats a duration in seconds or milliseconds.
func Latency(seconds float64) string {
	if seconds >= 1 {
		return Figure(seconds) + " s"
	}
	return Figure(max(1000*seconds, 0.1)) + " ms"
}

// Capital gives a text a capital first letter.
func Capital(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if size == 0 {
		return ""
	}
	return string(unicode.ToUpper(first)) + text[size:]
}

// Sentence ends a text with a full stop.
func Sentence(text string) string { return strings.TrimRight(text, ". \n") + "." }

// Join joins the parts that are not blank.
func Join(separator string, parts ...string) string {
	var kept []string
	for _, part := range parts {
		if part = strings.TrimSpace(part); part != "" {
			kept = append(kept, part)
		}
	}
	return strings.Join(kept, separator)
}
