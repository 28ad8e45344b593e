package people

import (
	"cmp"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
)

// Contacts holds the phone numbers and email address of a stored Patient, for responses that have no periods. They are
// not redacted.
type Contacts struct {
	// Phones lists all phone numbers. Mobile, Landline and Email are the first of each kind.
	Phones                  []string
	Mobile, Landline, Email string
	// If set, Until is the instant at which the next of them ends.
	Until time.Time
}

// ContactsOf returns the contact details of a stored Patient, without those whose period has ended at now.
func ContactsOf(patient []byte, now time.Time) Contacts { return FieldsOf(patient).Contacts(now) }

// Contacts is like [ContactsOf].
func (f Fields) Contacts(now time.Time) (c Contacts) {
	for point := range fhir.RawItems(f.Telecom) {
		c.add(point, now)
	}
	return c
}

// add adds a ContactPoint, unless it has ended.
func (c *Contacts) add(point []byte, now time.Time) {
	var use, system, text, end string
	for field, value := range fhir.RawFields(point) {
		switch string(field) {
		case "use":
			use = fhir.RawText(value)
		case "system":
			system = fhir.RawText(value)
		case "value":
			text = fhir.RawText(value)
		case "period":
			end = fhir.StringField(value, "end")
		}
	}
	last, ends := calendar.Parse(end)
	switch {
	case text == "", use == "old", ends && !now.Before(last.End):
		return
	case system == "email":
		c.Email = cmp.Or(c.Email, text)
	case system == "phone" && use == "mobile":
		c.Phones, c.Mobile = append(c.Phones, text), cmp.Or(c.Mobile, text)
	case system == "phone":
		c.Phones, c.Landline = append(c.Phones, text), cmp.Or(c.Landline, text)
	default:
		return
	}
	if ends && (c.Until.IsZero() || last.End.Before(c.Until)) {
		c.Until = last.End
	}
}
