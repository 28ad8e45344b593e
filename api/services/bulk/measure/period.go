package measure

import (
	"strings"
	"time"

	"vertebra/api/fhir/calendar"
)

// Period is a range of whole months. Start and End are its first and last British day, each as midnight in UTC.
// Periods that could differ by a day would let a client find a patient's birthday by comparing reports.
type Period struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
}

// ParsePeriod parses the parameters periodStart and periodEnd. As in FHIR, a month or a year stands for all its days.
func ParsePeriod(start, end string) (Period, error) {
	first, _, ok := calendar.ParseDays(strings.TrimSpace(start))
	if !ok || first != first.FirstOfMonth() || first < calendar.Date(1, time.January, 1) {
		return Period{}, invalid("periodStart", "must be the first day of a month, such as 2025-01-01")
	}
	_, last, ok := calendar.ParseDays(strings.TrimSpace(end))
	if !ok || last != last.LastOfMonth() {
		return Period{}, invalid("periodEnd", "must be the last day of a month, such as 2026-03-31")
	}
	if last < first {
		return Period{}, invalid("periodEnd", "must not be before periodStart")
	}
	return Period{first.UTC(), last.UTC()}, nil
}

// Days returns the first and the last day as FHIR dates.
func (p Period) Days() (first, last string) {
	return calendar.DayOf(p.Start).String(), calendar.DayOf(p.End).String()
}

// EndsBefore reports whether a FHIR date or time is known to be after the period.
func (p Period) EndsBefore(text string) bool {
	date, ok := calendar.Parse(text)
	return ok && date.First() > calendar.DayOf(p.End)
}
