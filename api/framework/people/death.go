package people

import (
	"bytes"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

// Death is what a stored Patient says of the person's death.
type Death struct {
	// Dead may be known without a day: by a notification, or by the boolean that other servers write.
	Dead bool
	// Formal: a registrar has notified it.
	Formal bool
	// Date is deceasedDateTime.
	Date string
}

// DeathOf reads a stored Patient. Most say nothing of a death, and are not decoded; the word alone may be a line of an address.
func DeathOf(patient []byte) (d Death) {
	const date, known, notification = "deceasedDateTime", "deceasedBoolean", "DeathNotificationStatus"
	if bytes.Contains(patient, []byte(date)) {
		d.Date = fhir.MemberText(patient, date)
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

// Day is the date without its time.
func (d Death) Day() string {
	day, _, _ := strings.Cut(d.Date, "T")
	return day
}
