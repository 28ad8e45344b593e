package demographics

import (
	"cmp"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
)

// liveBirth is the stillbirth indicator of a baby who was born alive.
const liveBirth = "1"

// newDeath is the death of a patient who is being created. The zero value is a living patient.
type newDeath struct {
	// If set, date is the value of deceasedDateTime.
	date string
	// If set, status is the code of the death notification.
	status string
}

// death validates and returns the death in the form's deceasedDateTime or deceasedBoolean. The public API does not
// store a death notification on creation, so there is one only if no date shows the death.
func (f form) death(usage ignored.Usage) (newDeath, error) {
	date, dead := f.patient.Get("deceasedDateTime"), f.patient.Get("deceasedBoolean")
	if !absent(dead) && dead.Kind != fhir.KindBool {
		return newDeath{}, f.invalid(dead, "deceasedBoolean")
	}
	if !absent(date) {
		if !f.isInLifetime(date.Str()) {
			return newDeath{}, f.invalid(date, "deceasedDateTime")
		}
		usage.Use(date)
		return newDeath{date: date.Text}, nil
	}
	if !absent(dead) && dead.Text == "true" {
		usage.Use(dead)
		return newDeath{status: deathInformal}, nil
	}
	return newDeath{}, nil
}

// isInLifetime reports whether a date or a time is valid, and neither before the birth nor in the future.
func (f form) isInLifetime(date string) bool {
	_, fault := people.CheckLifeDates(f.patient.Get("birthDate").Str(), date, f.now)
	return date != "" && fault == people.DatePossible
}

// death validates and returns the baby's death. A stillborn baby always has one, by default at the time of birth.
func (b *birth) death() (newDeath, error) {
	d, err := b.baby.death(b.usage)
	if err != nil {
		return d, err
	}
	stillborn := b.stillbirth() != liveBirth
	notification := deathNotification(b.baby.patient)
	status := subExtension(notification, "deathNotificationStatus")
	switch code := deathCode(notification); {
	case code == deathFormal && !stillborn: // a registrar cannot have recorded the death before the birth is notified
		return d, issues.NewIssue(issues.CodeBirthDeathInconsistent, "Insert Birth - Death Status Inconsistent")
	case code == deathFormal, code == deathInformal:
		b.usage.Use(notification.Get("url"), status)
		d.status = code
	case code != "" && code != deathRemoved:
		at := indexed("extension", slices.Index(b.baby.patient.Get("extension").List(), notification))
		return d, b.baby.invalid(codeOf(status), at+"/extension/deathNotificationStatus")
	}
	if stillborn && d.date == "" {
		if d.date = b.birthTime().Str(); !b.baby.isInLifetime(d.date) {
			d.date = b.baby.patient.Get("birthDate").Str()
		}
	}
	if d.date != "" {
		d.status = cmp.Or(d.status, deathInformal)
	}
	return d, nil
}

// withDeath adds a death to the Patient that the form creates.
func (f form) withDeath(stored *fhir.Value, d newDeath) {
	var notification *fhir.Value
	if d.status != "" {
		notification = newDeathNotification(d.status, f.now)
	}
	if rest, utc := strings.CutSuffix(d.date, "Z"); utc {
		d.date = rest + "+00:00" // the form that responses use
	}
	setDeath(stored, withBritishOffset(d.date), notification)
}
