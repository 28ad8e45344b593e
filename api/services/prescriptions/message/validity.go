package message

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/services/prescriptions"
)

// maxValidityMonths limits the length of a validity period.
const maxValidityMonths = 12

// ValidityEnd returns the last instant of an order's validity period, or zero if it has no end.
func (b *Bundle) ValidityEnd() time.Time {
	end := at(b.resource("MedicationRequest"), "dispenseRequest", "validityPeriod", "end")
	t, ok := parseTime(end)
	if !ok {
		return time.Time{}
	}
	return prescriptions.LastValidInstant(writtenDay(end), t)
}

// Warning returns the value of the header Vertebra-Validation-Warning for a valid message that arrived at the given
// time, or "" if there is nothing to report.
func (b *Bundle) Warning(arrived time.Time) string {
	if end := b.ValidityEnd(); b.Event != OrderEvent || end.IsZero() || !end.Before(arrived) {
		return ""
	}
	return `validity-ended="MedicationRequest.dispenseRequest.validityPeriod.end"`
}

// ValidityEnded returns the error for an order whose validity period has ended.
func ValidityEnded() error {
	return invalidValue("MedicationRequest.dispenseRequest.validityPeriod.end: the validity period has ended").
		WithDetail("write a new order whose validity period ends today or later")
}

// Subject returns the NHS number of a valid order and its Patient, which may be nil.
func (b *Bundle) Subject() (fhir.Number, *fhir.Value) {
	request := b.resource("MedicationRequest")
	patient := b.resolve(request.Get("subject"), request)
	return fhir.Number(identifier(patient, nhsNumberSystem)), patient
}

// isValidPeriod reports whether a validity period ends no earlier than it starts, and at most 12 months later. Each
// limit is met if either the dates as written or the instants meet it. start and end must be valid, or nil if absent.
func isValidPeriod(start, end *fhir.Value, now time.Time) bool {
	if end == nil {
		return true
	}
	from, first := now, calendar.DayOf(now)
	if start != nil {
		from, _ = parseTime(start)
		first = writtenDay(start)
	}
	until, _ := parseTime(end)
	last := writtenDay(end)
	reversed := start != nil && last < first && until.Before(from)
	tooLong := last > calendar.Birthday(first, maxValidityMonths, calendar.Months) &&
		until.After(calendar.AddMonths(from, maxValidityMonths))
	return !reversed && !tooLong
}

// writtenDay returns the date of a valid dateTime, whatever its offset.
func writtenDay(v *fhir.Value) calendar.Day {
	day, _ := calendar.ParseDay(v.Str()[:len(time.DateOnly)])
	return day
}
