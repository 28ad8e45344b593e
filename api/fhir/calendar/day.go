package calendar

import "time"

// Day is a date without a time, counted in days since 1 January 1970. Days compare with < and ==, and the difference
// of two is the number of days between them. The zero value is a real date, so it cannot mean "unknown".
type Day int32

// Date returns the day with the given date. Like [time.Date], it normalises values that are out of range.
func Date(year int, month time.Month, day int) Day {
	return Day(time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Unix() / secondsPerDay)
}

// DayOf returns the British day of an instant.
func DayOf(t time.Time) Day {
	wall := wallClock(t)
	if wall < 0 {
		wall -= secondsPerDay - 1 // round down
	}
	return Day(wall / secondsPerDay)
}

func (d Day) unix() int64 { return int64(d) * secondsPerDay }

// UTC returns midnight in UTC on d's date, which is what [time.Parse] returns for a date. It is for values that are
// stored in that form. The instant at which the day begins is [Day.Start].
func (d Day) UTC() time.Time { return time.Unix(d.unix(), 0).UTC() }

// Date returns the year, the month and the day of the month.
func (d Day) Date() (year int, month time.Month, day int) { return d.UTC().Date() }

// Weekday returns the day of the week.
func (d Day) Weekday() time.Weekday { return d.UTC().Weekday() }

// String returns the day as a FHIR date, such as 2010-10-22.
func (d Day) String() string { return d.Format(time.DateOnly) }

// Format returns the day in a layout of package time that has no time of day.
func (d Day) Format(layout string) string { return d.UTC().Format(layout) }

// Start returns the instant at which the day begins.
func (d Day) Start() time.Time { return instantAt(d.unix()) }

// End returns the first instant after the day, which is 23, 24 or 25 hours after its start.
func (d Day) End() time.Time { return (d + 1).Start() }

// At returns the instant at which British clocks show a time of day on d. A time that they skip in spring is read as
// GMT, so 01:30 becomes 02:30. Of a time that they show twice in autumn, At returns the first.
func (d Day) At(clock time.Duration) time.Time {
	return instantAt(d.unix() + int64(clock/time.Second)).Add(clock % time.Second)
}

// AddDays returns the day n days later, or earlier if n is negative.
func (d Day) AddDays(n int) Day { return d + Day(n) }

// AddMonths returns the same day of the month n months later, or the last day of that month if it is too short.
func (d Day) AddMonths(n int) Day {
	year, month, day := d.Date()
	month += time.Month(n)
	return min(Date(year, month, day), Date(year, month+1, 0))
}

// AddYears returns the same date n years later. 29 February becomes 28 February in a year that has none.
func (d Day) AddYears(n int) Day { return d.AddMonths(12 * n) }

// FirstOfMonth returns the first day of d's month.
func (d Day) FirstOfMonth() Day {
	_, _, day := d.Date()
	return d.AddDays(1 - day)
}

// LastOfMonth returns the last day of d's month.
func (d Day) LastOfMonth() Day {
	year, month, _ := d.Date()
	return Date(year, month+1, 0)
}
