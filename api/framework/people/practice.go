package people

import (
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
)

// Registration is a patient's registration with a GP practice.
type Registration struct {
	// Practice is an ODS code in upper case.
	Practice string
	// Start is the start of the period as it is stored, or "".
	Start string
	// If set, Ends is midnight in UTC of the first day without the registration.
	Ends time.Time
}

// CurrentRegistration returns the registration of a stored Patient, or the zero value if there is none or it has ended.
// A period includes the whole of its last British day, month or year.
func CurrentRegistration(patient []byte, now time.Time) Registration {
	return FieldsOf(patient).Registration(now)
}

// Registration is like [CurrentRegistration].
func (f Fields) Registration(now time.Time) Registration {
	for practice := range fhir.RawItems(f.practitioners) {
		identifier := gjson.GetBytes(practice, "identifier")
		r := Registration{
			Practice: strings.ToUpper(strings.TrimSpace(identifier.Get("value").Str)),
			Start:    identifier.Get("period.start").Str, Ends: dayAfter(identifier.Get("period.end").Str),
		}
		if r.Practice != "" && (r.Ends.IsZero() || calendar.DayOf(now).UTC().Before(r.Ends)) {
			return r
		}
	}
	return Registration{}
}

// CurrentPractice returns the Practice of [CurrentRegistration].
func CurrentPractice(patient []byte, now time.Time) string {
	return CurrentRegistration(patient, now).Practice
}

// dayAfter returns midnight in UTC of the first British day after a FHIR date or time, or the zero time if the text is
// neither.
func dayAfter(text string) time.Time {
	last, ok := calendar.Parse(text)
	if !ok { // an earlier release may have loaded a malformed time
		date, _, _ := strings.Cut(text, "T")
		last, ok = calendar.Parse(date)
	}
	if !ok {
		return time.Time{}
	}
	return last.Last().AddDays(1).UTC()
}
