package fhir

import (
	"strings"
	"time"

	"vertebra/api/fhir/calendar"
)

// Precision is the smallest unit that a date specifies.
type Precision uint8

// The precisions of FHIR's date and dateTime.
const (
	ToYear Precision = iota + 1
	ToMonth
	ToDay
	ToSecond
)

// Date is a FHIR date or dateTime as it was written. Package calendar derives days and ages.
type Date struct {
	// Time is the instant, or the start of the year, month or day, in UTC.
	Time      time.Time
	Precision Precision
	// Offset is the time zone as it was written: "", "Z", "+01:00".
	Offset string
}

// start returns the first instant that d covers. A date, and a time without an offset, are British.
func (d Date) start() time.Time {
	if d.Offset != "" {
		return d.Time
	}
	day := calendar.Date(d.Time.Date())
	return day.At(d.Time.Sub(day.UTC()))
}

// IsFuture reports whether d starts after now.
func (d Date) IsFuture(now time.Time) bool { return d.start().After(now) }

// EndsBefore reports whether a period from start to d would end before it starts. A period includes the whole of its
// last day, month or year.
func (d Date) EndsBefore(start Date) bool {
	last := calendar.Date(d.Time.Date())
	switch d.Precision {
	case ToSecond:
		return d.start().Before(start.start())
	case ToYear:
		last = last.AddMonths(11).LastOfMonth()
	case ToMonth:
		last = last.LastOfMonth()
	}
	return last < calendar.DayOf(start.start())
}

// ParseDate reads a FHIR date: 2010, 2010-10 or 2010-10-22. The day must exist.
func ParseDate(s string) (Date, bool) {
	for _, form := range [...]struct {
		layout    string
		precision Precision
	}{{"2006", ToYear}, {"2006-01", ToMonth}, {"2006-01-02", ToDay}} {
		if len(s) == len(form.layout) {
			t, err := time.Parse(form.layout, s)
			return Date{Time: t, Precision: form.precision}, err == nil
		}
	}
	return Date{}, false
}

// ParseDay parses a full date such as 2010-10-22. It rejects partial dates.
func ParseDay(s string) (time.Time, bool) {
	d, ok := ParseDate(s)
	return d.Time, ok && d.Precision == ToDay
}

// ParseDateTime parses a FHIR date or dateTime. A time must have seconds, which may be fractional. Unlike in FHIR, the
// offset is optional, because the demographics API allows it to be omitted.
func ParseDateTime(s string) (Date, bool) {
	const local = "2006-01-02T15:04:05"
	if len(s) < len(local) {
		return ParseDate(s)
	}
	d := Date{Precision: ToSecond, Offset: s[len(local):]}
	if fraction, ok := strings.CutPrefix(d.Offset, "."); ok {
		d.Offset = strings.TrimLeft(fraction, "0123456789")
	}
	layout := local // time.Parse accepts fractional seconds with any layout
	if d.Offset != "" {
		layout += "Z07:00"
	}
	t, err := time.Parse(layout, s)
	d.Time = t.UTC()
	// time.Parse also accepts a decimal comma and a one-digit hour. In both cases Offset starts with another character.
	return d, err == nil && (d.Offset == "" || strings.Contains("Z+-", d.Offset[:1]))
}
