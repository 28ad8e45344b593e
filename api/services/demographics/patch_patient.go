package demographics

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
)

// Patients may change their own address, language and need for an interpreter, emergency contacts, pharmacies, place of
// birth, mobile number and email address.

// notPermitted returns the error for a change that a patient may not make.
func notPermitted() error {
	return issues.InvalidUpdate("This user does not have permission to update the fields in the patches provided.")
}

// checkPatientPaths checks the paths in a patient's request. Extensions and contact points must be written whole, so that
// one kind cannot be turned into another field by field. Removing a field is allowed.
func (u *update) checkPatientPaths() error {
	if u.req.Caller.Mode != access.Patient {
		return nil
	}
	for _, o := range u.operations {
		if o.Op == fhir.PatchTest {
			continue
		}
		_, naming := suppliedID(o)
		switch o.Path[0] {
		case "address", "contact":
		case "telecom", "extension":
			if len(o.Path) > 2 && o.Op != fhir.PatchRemove && !naming {
				return notPermitted()
			}
		default:
			return notPermitted()
		}
	}
	return nil
}

// checkPatientChanges checks that a patient has changed only the permitted kinds of item.
func (u *update) checkPatientChanges() error {
	if u.req.Caller.Mode != access.Patient {
		return nil
	}
	for _, c := range u.changes {
		for _, item := range [...]*fhir.Value{c.before, c.after} {
			if item != nil && !patientMayChange(c.list, item) {
				return notPermitted()
			}
		}
	}
	return nil
}

func patientMayChange(list string, item *fhir.Value) bool {
	switch list {
	case "address", "contact":
		return true
	case "telecom":
		system := item.Get("system").Str()
		return system == "email" || system == "phone" && item.Get("use").Str() == "mobile"
	case "extension":
		switch item.Get("url").Str() {
		case extensionNominatedPharmacy, extensionPreferredDispenser, extensionApplianceSupplier,
			extensionNHSLanguage, extensionBirthPlace:
			return true
		}
	}
	return false
}
