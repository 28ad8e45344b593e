package calendartest

import (
	"strconv"
	"time"
)

// Midnight is the start of a British day.
type Midnight struct {
	// Yesterday and Today are the FHIR dates on either side.
	Yesterday, Today string
	// Before is the last second of Yesterday, and At is the first of Today.
	Before, At time.Time
}

// Midnights returns a midnight in summer, and those before and after both clock changes and 29 February.
func Midnights() []Midnight {
	var all []Midnight
	for _, text := range []string{
		"2028-07-01T00:00:00+01:00",
		"2028-03-26T00:00:00Z", "2028-03-27T00:00:00+01:00",
		"2028-10-29T00:00:00+01:00", "2028-10-30T00:00:00Z",
		"2028-02-29T00:00:00Z", "2028-03-01T00:00:00Z",
	} {
		at, _ := time.Parse(time.RFC3339, text) // all are valid
		before := at.Add(-time.Second)
		all = append(all, Midnight{before.Format(time.DateOnly), at.Format(time.DateOnly), before.UTC(), at.UTC()})
	}
	return all
}

// Born returns the birth date of a person who reaches an age at m. On 29 February, the age must be a multiple of four.
func (m Midnight) Born(years int) string {
	return strconv.Itoa(m.At.Year()-years) + m.Today[len("2028"):]
}
