package demographics

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
)

func (u *update) touched(member string) bool {
	return !fhir.Equal(u.before.Get(member), u.tree.Get(member))
}

// checkVitals validates the gender, the birth date and order, and the format of the date of death.
func (u *update) checkVitals() error {
	for _, member := range [...]string{"birthDate", "gender", "deceasedDateTime"} {
		if u.before.Get(member) != nil && u.tree.Get(member) == nil {
			return issues.ForbiddenUpdate("source not permitted to remove '" + member + "'")
		}
	}
	gender := u.tree.Get("gender")
	if u.touched("gender") {
		switch gender.Str() {
		case "male", "female", "unknown":
		default:
			return issues.InvalidValue(valueText(gender), "gender")
		}
	}
	if order := u.tree.Get("multipleBirthInteger"); u.touched("multipleBirthInteger") && order != nil {
		if order.Kind != fhir.KindNumber || len(order.Text) != 1 || order.Text == "0" {
			return issues.InvalidValue(valueText(order), "multipleBirthInteger")
		}
	}
	// Check the format before the value: a date, or a time in whole seconds that is in UTC or has no offset.
	death := u.tree.Get("deceasedDateTime")
	d, ok := fhir.ParseDateTime(death.Str())
	utc := d.Offset == "" || d.Offset == "+00:00" || d.Offset == "Z"
	if u.touched("deceasedDateTime") && (!ok || d.Precision < fhir.ToDay || !utc || strings.Contains(death.Str(), ".")) {
		return issues.InvalidValue(valueText(death), "deceasedDateTime")
	}
	if rest, named := strings.CutSuffix(death.Str(), "Z"); named && u.touched("deceasedDateTime") {
		death.Text = rest + "+00:00" // the form that responses use
	}
	if !u.touched("birthDate") {
		return nil
	}
	birth := u.tree.Get("birthDate")
	_, isDay := fhir.ParseDay(birth.Str())
	switch birthFault, deathFault := people.CheckLifeDates(birth.Str(), death.Str(), u.req.Now); {
	case !isDay || birthFault == people.DateMalformed:
		return issues.InvalidValue(valueText(birth), "birthDate")
	case birthFault == people.DateInFuture:
		return issues.InvalidUpdate("birthDate cannot be in the future")
	case deathFault == people.DateBeforeBirth:
		return issues.InvalidUpdate("birthDate cannot be after deceasedDateTime")
	}
	return nil
}

// The codes of a death notification.
const (
	deathInformal = "1"
	deathFormal   = "2"
	deathRemoved  = "U"
)

// checkDeath validates the date of death, which must be added in the same request as the notification.
func (u *update) checkDeath() error {
	was, is := deathNotification(u.before), deathNotification(u.tree)
	added := u.before.Get("deceasedDateTime") == nil && u.tree.Get("deceasedDateTime") != nil
	notified := func(n *fhir.Value) bool { return n != nil && deathCode(n) != deathRemoved }
	if added && !notified(is) || !notified(was) && notified(is) && u.tree.Get("deceasedDateTime") == nil {
		return issues.InvalidUpdate("deceasedDateTime and death notification must be added in the same request")
	}
	if !u.touched("deceasedDateTime") {
		return nil
	}
	if !added && deathCode(was) == deathFormal {
		return issues.ForbiddenUpdate("source not permitted to replace 'deceasedDateTime'")
	}
	death := u.tree.Get("deceasedDateTime")
	switch _, fault := people.CheckLifeDates(u.tree.Get("birthDate").Str(), death.Str(), u.req.Now); fault {
	case people.DateMalformed:
		return issues.InvalidValue(valueText(death), "deceasedDateTime")
	case people.DateInFuture:
		return issues.InvalidUpdate("deceasedDateTime cannot be in the future")
	case people.DateBeforeBirth:
		return issues.InvalidUpdate("deceasedDateTime cannot be before birthDate")
	}
	return nil
}

func deathNotification(patient *fhir.Value) *fhir.Value {
	return itemWithKey(patient.Get("extension"), "url", extensionDeath)
}

func deathCode(notification *fhir.Value) string {
	return codeOf(subExtension(notification, "deathNotificationStatus")).Str()
}
