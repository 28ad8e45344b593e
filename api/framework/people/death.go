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

// deathNotification ends the URL of the extension that says who notified a death.
const deathNotification = "DeathNotificationStatus"

// DeathOf returns the death details of a stored Patient. A substring search avoids parsing most records, but a match
// must be confirmed, because it could be part of an address.
func DeathOf(patient []byte) Death {
	if !bytes.Contains(patient, []byte("deceased")) && !bytes.Contains(patient, []byte(deathNotification)) {
		return Death{}
	}
	return FieldsOf(patient).Death()
}

// Death is like [DeathOf].
func (f Fields) Death() (d Death) {
	d.Date = fhir.RawText(f.deathDate)
	d.Dead = d.Date != "" || string(f.deceased) == "true"
	if !bytes.Contains(f.extensions, []byte(deathNotification)) {
		return d
	}
	for _, e := range gjson.ParseBytes(f.extensions).Array() {
		if strings.HasSuffix(e.Get("url").Str, deathNotification) {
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
