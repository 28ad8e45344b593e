package measure

import (
	"strings"
	"time"

	"vertebra/api/fhir"
)

// Period is a range of whole months. Start and End are its first and last British day, each as midnight in UTC.
// Periods that could differ by a day would let a client find a patient's birthday by comparing reports.
type Period struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
}

// ParsePeriod parses the parameters periodStart and periodEnd. As in FHIR, a month or a year stands for all its days.
func ParsePeriod(start, end string) (Period, error) {
	first, ok := fhir.ParseDate(strings.TrimSpace(start))
	if !ok || first.Time.Day() != 1 || first.Time.Year() < 1 {
		return Period{}, invalid("periodStart", "must be the first day of a month, such as 2025-01-01")
	}
	last, ok := fhir.ParseDate(strings.TrimSpace(end))
	switch last.Precision {
	case fhir.ToYear:
		last.Time = last.Time.AddDate(1, 0, -1)
	case fhir.ToMonth:
		last.Time = last.Time.AddDate(0, 1, -1)
	}
	if !ok || last.Time.AddDate(0, 0, 1).Day() != 1 {
		return Period{}, invalid("periodEnd", "must be the last day of a month, such as 2026-03-31")
	}
	if last.Time.Before(first.Time) {
		return Period{}, invalid("periodEnd", "must not be before periodStart")
	}
	return Period{first.Time, last.Time}, nil
}

// Days returns the first and the last day as FHIR dates.
func (p Period) Days() (first, last string) {
	return p.Start.Format(time.DateOnly), p.End.Format(time.DateOnly)
}

// EndsBefore reports whether a FHIR date or time is known to be after the period.
func (p Period) EndsBefore(text string) bool {
	date, ok := fhir.ParseDateTime(text)
	return ok && !date.British().Before(p.End.AddDate(0, 0, 1))
}
