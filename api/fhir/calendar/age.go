package calendar

import "time"

// Unit is a unit in which an age is counted.
type Unit uint8

// The units of an age.
const (
	Days Unit = iota + 1
	Weeks
	Months
	Years
)

// Age returns the number of whole units that a person has completed on a day. It is negative before the birth.
func Age(born, on Day, unit Unit) int {
	switch unit {
	case Days:
		return int(on - born)
	case Weeks:
		return floorDiv(int(on-born), 7)
	}
	bornYear, bornMonth, bornDay := born.Date()
	year, month, day := on.Date()
	months := 12*(year-bornYear) + int(month-bornMonth)
	if day < bornDay {
		months--
	}
	if unit == Months {
		return months
	}
	return floorDiv(months, 12)
}

// Birthday returns the first day on which a person's [Age] is n units. If the month is too short to have the day of the
// birth, that is the first day of the next month.
func Birthday(born Day, n int, unit Unit) Day {
	switch unit {
	case Days:
		return born.AddDays(n)
	case Weeks:
		return born.AddDays(7 * n)
	case Years:
		n *= 12
	}
	year, month, day := born.Date()
	month += time.Month(n)
	return min(Date(year, month, day), Date(year, month+1, 1))
}

// floorDiv divides a by a positive b, and rounds down.
func floorDiv(a, b int) int {
	if a < 0 {
		a -= b - 1
	}
	return a / b
}
