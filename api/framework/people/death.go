package people

import (
	"bytes"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// Death holds the death details of a stored Patient.
type Death struct {
	// Dead can be true without a Date, because of a death notification or deceasedBoolean.
	Dead bool
	// Formal reports that a registrar notified the death.
	Formal bool
	// Date is deceasedDateTime.
	Date string
}

// DeathOf returns the death details of a stored Patient. A substring search avoids parsing most records, but a match
// must be confirmed, because it could be part of an address.
func DeathOf(patient []byte) (d Death) {
	const date, known, notification = "deceasedDateTime", "deceasedBoolean", "DeathNotificationStatus"
	if bytes.Contains(patient, []byte(date)) {
		d.Date = fhir.StringField(patient, date)
	}
	d.Dead = d.Date != "" || bytes.Contains(patient, []byte(known)) && gjson.GetBytes(patient, known).Type == gjson.True
	if !bytes.Contains(patient, []byte(notification)) {
		return d
	}
	for _, e := range gjson.GetBytes(patient, "extension").Array() {
		if strings.HasSuffix(e.Get("url").Str, notification) {
			status := e.Get(`extension.#(url=="deathNotificationStatus").valueCodeableConcept.coding.0.code`).Str
			d.Dead, d.Formal = d.Dead || status == "1" || status == "2", d.Formal || status == "2"
		}
	}
	return d
}

// Day returns the date without its time.
func (d Death) Day() string {
	day, _, _ := strings.Cut(d.Date, "T")
	return day
}

// DeathLinkKey returns the key of the record that links an NHS number to the registration of its patient's death.
func DeathLinkKey(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.DeathRegistrationIDs}
}

// HasRegisteredDeath reports whether a death registration is linked to the number n.
func HasRegisteredDeath(r record.Reader, n fhir.Number) (bool, error) {
	link, _, err := r.Get(DeathLinkKey(n))
	return gjson.GetBytes(link.Body, "registration").Str != "", err
}
