package calendar

import (
	"sync"
	"time"
	_ "time/tzdata" // not every machine has time zones
)

const (
	secondsPerHour = 60 * 60
	secondsPerDay  = 24 * secondsPerHour

	// firstSummerTime is the start of 1916 in Unix seconds. All earlier times count as GMT.
	firstSummerTime = -1704153600
	// currentRule is the start of 1996 in Unix seconds. Since then, summer time has run from 01:00 UTC on the last
	// Sunday of March to 01:00 UTC on the last Sunday of October.
	currentRule = 820454400
)

// london returns the time zone that has the irregular clock changes before currentRule.
var london = sync.OnceValue(func() *time.Location {
	location, err := time.LoadLocation("Europe/London")
	if err != nil {
		panic(err) // the time zone database is embedded
	}
	return location
})

// offsetAt returns the number of seconds by which British clocks are ahead of UTC at a Unix time. It computes the
// current rule itself, so that nodes agree whatever time zone files their machines have.
func offsetAt(unix int64) int64 {
	switch {
	case unix < firstSummerTime:
		return 0
	case unix < currentRule:
		_, offset := time.Unix(unix, 0).In(london()).Zone()
		return int64(offset)
	}
	year := time.Unix(unix, 0).UTC().Year()
	if clockChange(year, time.March) <= unix && unix < clockChange(year, time.October) {
		return secondsPerHour
	}
	return 0
}

// clockChange returns the Unix time of 01:00 UTC on the last Sunday of a month that has 31 days.
func clockChange(year int, month time.Month) int64 {
	last := Date(year, month, 31)
	return last.AddDays(-int(last.Weekday())).unix() + secondsPerHour
}

// wallClock returns what British clocks show at t, in seconds since they showed the start of 1970.
func wallClock(t time.Time) int64 { return t.Unix() + offsetAt(t.Unix()) }

// instantAt is the inverse of wallClock. See [Day.At] for the times that clocks skip or repeat.
func instantAt(wall int64) time.Time {
	before, after := offsetAt(wall-secondsPerDay), offsetAt(wall+secondsPerDay)
	if before != after && offsetAt(wall-before) != before && offsetAt(wall-after) == after {
		return time.Unix(wall-after, 0).UTC()
	}
	return time.Unix(wall-before, 0).UTC()
}

// Local returns the instant t with the British offset from UTC, for formatting. Use [AddDays] rather than the result's
// AddDate, which ignores clock changes.
func Local(t time.Time) time.Time {
	offset := offsetAt(t.Unix())
	if offset == 0 {
		return t.UTC()
	}
	return t.In(time.FixedZone("", int(offset)))
}

// Clock returns the time of day that British clocks show at t.
func Clock(t time.Time) time.Duration {
	return time.Duration(wallClock(t)-DayOf(t).unix())*time.Second + time.Duration(t.Nanosecond())
}

// AddDays returns the same British time of day n days after t.
func AddDays(t time.Time, n int) time.Time { return moveTo(t, DayOf(t).AddDays(n)) }

// AddMonths returns the same British time of day n months after t. See [Day.AddMonths].
func AddMonths(t time.Time, n int) time.Time { return moveTo(t, DayOf(t).AddMonths(n)) }

// AddYears returns the same British time of day n years after t. See [Day.AddYears].
func AddYears(t time.Time, n int) time.Time { return moveTo(t, DayOf(t).AddYears(n)) }

func moveTo(t time.Time, d Day) time.Time {
	if d == DayOf(t) {
		return t.UTC() // t can be in the second of two hours that show the same time
	}
	return d.At(Clock(t))
}
