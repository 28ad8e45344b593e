package demographics

import (
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// RecordDeath records a formal death. date is the value of deceasedDateTime, or "" if it is unknown.
func RecordDeath(tx *txn.Tx, patient record.Record, date string, now time.Time) error {
	return notifyDeath(tx, patient, deathFormal, "Formal - death notice received from Registrar of Deaths", date, now)
}

// WithdrawDeath removes a patient's date of death, and marks the death notification as removed.
func WithdrawDeath(tx *txn.Tx, patient record.Record, now time.Time) error {
	return notifyDeath(tx, patient, deathRemoved, "Removed", "", now)
}

// notifyDeath replaces the date of death and the death notification, and emits the resulting events.
func notifyDeath(tx *txn.Tx, patient record.Record, code, display, date string, now time.Time) error {
	notification := informalDeath()
	coding := subExtension(notification, "deathNotificationStatus").Get("valueCodeableConcept").Get("coding").At(0)
	coding.Set("code", fhir.NewString(code))
	coding.Set("display", fhir.NewString(display))
	parts := notification.Get("extension")
	parts.Items = append(parts.Items, effectiveDate(now))
	p, err := rewrite(tx, patient, patient.Version+1, func(tree *fhir.Value, _ *Register) {
		canonicalURLs(tree)
		tree.Delete("deceasedBoolean")
		if date == "" {
			tree.Delete("deceasedDateTime")
		} else {
			tree.Set("deceasedDateTime", fhir.NewString(date))
		}
		extensions := tree.Get("extension").List()
		if at := slices.Index(extensions, deathNotification(tree)); at >= 0 {
			extensions[at] = notification
		} else {
			tree.Set("extension", fhir.NewArray(append(extensions, notification)...))
		}
	})
	if err != nil {
		return err
	}
	return p.emitFacts(tx)
}
