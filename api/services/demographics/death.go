package demographics

import (
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// RecordDeath records a formal death. date is the value of deceasedDateTime, or "" if it is unknown.
func RecordDeath(tx *txn.Tx, patient record.Record, date string, now time.Time) error {
	return notifyDeath(tx, patient, deathFormal, date, now)
}

// WithdrawDeath removes a patient's date of death, and marks the death notification as removed.
func WithdrawDeath(tx *txn.Tx, patient record.Record, now time.Time) error {
	return notifyDeath(tx, patient, deathRemoved, "", now)
}

// newDeathNotification returns a death notification with the given status, which takes effect at now.
func newDeathNotification(code string, now time.Time) *fhir.Value {
	notification := informalDeath()
	coding := subExtension(notification, "deathNotificationStatus").Get("valueCodeableConcept").Get("coding").At(0)
	coding.Set("code", fhir.NewString(code))
	switch code {
	case deathFormal:
		coding.Set("display", fhir.NewString("Formal - death notice received from Registrar of Deaths"))
	case deathRemoved:
		coding.Set("display", fhir.NewString("Removed"))
	}
	parts := notification.Get("extension")
	parts.Items = append(parts.Items, effectiveDate(now))
	return notification
}

// notifyDeath replaces the date of death and the death notification, and emits the resulting events.
func notifyDeath(tx *txn.Tx, patient record.Record, code, date string, now time.Time) error {
	notification := newDeathNotification(code, now)
	p, err := rewrite(tx, patient, tx.NextVersion(patient.Key, patient.Version), func(tree *fhir.Value, register *Register) {
		setDeath(tree, date, notification)
		register.DeathFrom = ""
	})
	if err != nil || p.Status.State != people.Live { // the surviving record has the events
		return err
	}
	return p.emitFacts(tx)
}

// setDeath replaces a Patient's date of death and death notification. date may be empty, and notification nil.
func setDeath(patient *fhir.Value, date string, notification *fhir.Value) {
	canonicalURLs(patient)
	patient.Delete("deceasedBoolean")
	if date == "" {
		patient.Delete("deceasedDateTime")
	} else {
		patient.Set("deceasedDateTime", fhir.NewString(date))
	}
	extensions := patient.Get("extension").List()
	switch at := slices.Index(extensions, deathNotification(patient)); {
	case at >= 0 && notification != nil:
		extensions[at] = notification
	case notification != nil:
		patient.Set("extension", fhir.NewArray(append(extensions, notification)...))
	case at >= 0 && len(extensions) == 1:
		patient.Delete("extension")
	case at >= 0:
		patient.Set("extension", fhir.NewArray(slices.Delete(extensions, at, at+1)...))
	}
}
