package calendar

import (
	"regexp"
	"testing"
	"time"
)

var parseCases = []struct {
	text, start, end string
	precision        Precision
}{
	{"2024", "2024-01-01T00:00:00Z", "2025-01-01T00:00:00Z", ToYear},
	{"2024-02", "2024-02-01T00:00:00Z", "2024-03-01T00:00:00Z", ToMonth},
	{"2024-10", "2024-09-30T23:00:00Z", "2024-11-01T00:00:00Z", ToMonth},
	{"2024-03-31", "2024-03-31T00:00:00Z", "2024-03-31T23:00:00Z", ToDay},
	{"2024-07-01T00:20", "2024-06-30T23:20:00Z", "2024-06-30T23:21:00Z", ToMinute},
	{"2024-07-01T00:20Z", "2024-07-01T00:20:00Z", "2024-07-01T00:21:00Z", ToMinute},
	{"2024-07-01T00:20:30-05:30", "2024-07-01T05:50:30Z", "2024-07-01T05:50:31Z", ToSecond},
	{"2024-07-01T00:20:30.25+01:00", "2024-06-30T23:20:30.25Z", "2024-06-30T23:20:30.26Z", ToSecond},
	{"2024-01-01T00:00:00.1234567891", "2024-01-01T00:00:00.123456789Z", "2024-01-01T00:00:00.12345679Z", ToSecond},
	{"2016-12-31T23:59:60Z", "2016-12-31T23:59:59Z", "2017-01-01T00:00:00Z", ToSecond},
}

var notDates = []string{
	"", "24", "20240", "2024-", "2024-2", "2024-00", "2024-13", "2023-02-29", "2024-02-00", "20240229", "2024/02/29",
	" 2024", "+024", "2024T10:00", "2024-02T10:00", "2024-02-29T", "2024-02-29T10", "2024-02-29 10:00",
	"2024-02-29T24:00", "2024-02-29T10:60", "2024-02-29T10:00:61", "2024-02-29T10:00:00.", "2024-02-29T10:00.5",
	"2024-02-29T10:00:00,5Z", "2024-02-29T10:00+1:00", "2024-02-29T10:00+0100", "2024-02-29T10:00 01:00",
	"2024-02-29T10:00ZZ", "2024-02-29Z",
}

func TestParse(t *testing.T) {
	for _, c := range parseCases {
		got, ok := Parse(c.text)
		want := Span{instant(t, c.start), instant(t, c.end), c.precision}
		if !ok || got != want {
			t.Errorf("Parse(%q) = %v, %v; want %v", c.text, got, ok, want)
		}
	}
	for _, text := range notDates {
		if got, ok := Parse(text); ok {
			t.Errorf("Parse(%q) = %v, want no date", text, got)
		}
	}
}

func TestParseDoesNotAllocate(t *testing.T) {
	now := instant(t, "2025-07-01T00:00:00Z")
	allocations := testing.AllocsPerRun(10, func() { IsCurrent("1980-06-01", "2025-07-01T10:00:00.5+01:00", now) })
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}

// FuzzParse compares Parse with package time.
func FuzzParse(f *testing.F) {
	for _, c := range parseCases {
		f.Add(c.text)
	}
	for _, text := range notDates {
		f.Add(text)
	}
	form := regexp.MustCompile(`^\d{4}(-\d\d(-\d\d(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?)?)?)?$`)
	f.Fuzz(func(t *testing.T, text string) {
		span, ok := Parse(text)
		if ok && (!form.MatchString(text) || !span.Contains(span.Start) || span.Contains(span.End)) {
			t.Fatalf("Parse(%q) = %v", text, span)
		}
		want, err := time.Parse(time.RFC3339, text)
		if err == nil && form.MatchString(text) && (!ok || !span.Start.Equal(want)) {
			t.Fatalf("Parse(%q) = %v, %v; want %v", text, span, ok, want)
		}
		first, last, isDate := ParseDays(text)
		if isDate != (ok && !span.HasTime()) || isDate && (first != span.First() || last != span.Last()) {
			t.Fatalf("ParseDays(%q) = %v, %v, %v, but the span is %v", text, first, last, isDate, span)
		}
		_, err = time.Parse(time.DateOnly, text)
		day, isDay := ParseDay(text)
		if isDay != (err == nil) || isDay && day.String() != text {
			t.Fatalf("ParseDay(%q) = %v, %v", text, day, isDay)
		}
	})
}
