package people

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
)

// DateFault is the reason why a date cannot be a patient's date of birth or death.
type DateFault uint8

// The faults of a date. The zero value means that the date is possible or absent.
const (
	DatePossible DateFault = iota
	DateMalformed
	DateInFuture
	DateBeforeBirth
)

// CheckLifeDates checks a birthDate and a deceasedDateTime, either of which may be empty. Every operation that writes
// one of them calls it, and reports a fault with its own error codes.
//
// A partial date is possible if any of its days is. If now is zero, no date is in the future.
func CheckLifeDates(birth, death string, now time.Time) (birthFault, deathFault DateFault) {
	birthFault, deathFault = checkDate(birth, fhir.ParseDate, now), checkDate(death, fhir.ParseDateTime, now)
	born, _ := calendar.Parse(birth)
	known := birth != "" && death != "" && birthFault != DateMalformed
	if known && deathFault == DatePossible && calendar.HasEnded(death, born.Start) {
		deathFault = DateBeforeBirth
	}
	return birthFault, deathFault
}

// DiedBeforeBirth reports whether both dates are known and the death precedes the birth.
func DiedBeforeBirth(birth, death string) bool {
	_, fault := CheckLifeDates(birth, death, time.Time{})
	return fault == DateBeforeBirth
}

func checkDate(text string, parse func(string) (fhir.Date, bool), now time.Time) DateFault {
	date, ok := parse(text)
	switch {
	case text == "":
	case !ok || date.Time.Year() < 1: // FHIR has no year 0000
		return DateMalformed
	case !now.IsZero() && !calendar.HasStarted(text, now):
		return DateInFuture
	}
	return DatePossible
}
