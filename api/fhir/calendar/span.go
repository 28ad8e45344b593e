package calendar

import "time"

// Precision is the smallest unit that a date or a time specifies.
type Precision uint8

// The precisions, from the coarsest to the finest. ToSecond includes fractions of a second.
const (
	ToYear Precision = iota + 1
	ToMonth
	ToDay
	ToMinute
	ToSecond
)

// Span is the interval that a date or a time covers: 2010 is a whole British year, and 2010-10-22T10:00:00Z a second.
type Span struct {
	// Start is the first instant in the span, and End is the first instant after it.
	Start, End time.Time
	Precision  Precision
}

// First returns the British day on which the span starts.
func (s Span) First() Day { return DayOf(s.Start) }

// Last returns the last British day that the span covers.
func (s Span) Last() Day { return DayOf(s.End.Add(-1)) }

// HasTime reports whether the span was written with a time of day.
func (s Span) HasTime() bool { return s.Precision > ToDay }

// Contains reports whether t is in the span.
func (s Span) Contains(t time.Time) bool { return !t.Before(s.Start) && t.Before(s.End) }

// HasStarted reports whether a FHIR period with the given start has started at now. A period whose start is missing or
// is not a date has always started.
func HasStarted(start string, now time.Time) bool {
	span, ok := Parse(start)
	return !ok || !now.Before(span.Start)
}

// HasEnded reports whether a FHIR period with the given end has ended at now. A period includes the whole of its last
// second, day, month or year. A period whose end is missing or is not a date never ends.
func HasEnded(end string, now time.Time) bool {
	span, ok := Parse(end)
	return ok && !now.Before(span.End)
}

// IsCurrent reports whether a FHIR period has started and has not ended. See [HasStarted] and [HasEnded].
func IsCurrent(start, end string, now time.Time) bool {
	return HasStarted(start, now) && !HasEnded(end, now)
}
