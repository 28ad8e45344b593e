package demographics

import (
	"bytes"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// The classes by which the parts of a Patient are redacted. The numbers are stored in outlines, and must never change
// or be reused.
const (
	// classOther covers fields that the public API does not define.
	classOther fhir.Class = 0
	// classBase covers resourceType, id, identifier and meta.
	classBase fhir.Class = 1
	// className covers usual, nickname and temp names, and classFormerName all others.
	className       fhir.Class = 2
	classFormerName fhir.Class = 3
	classBirthDate  fhir.Class = 4
	// classVital covers gender, birth order and date of death.
	classVital        fhir.Class = 5
	classHomeAddress  fhir.Class = 6
	classOtherAddress fhir.Class = 7
	// classContact covers telecom and emergency contacts.
	classContact  fhir.Class = 8
	classPractice fhir.Class = 9
	// classManaging covers the managing organisation.
	classManaging          fhir.Class = 10
	classDeathNotification fhir.Class = 11
	// classPlace covers the extensions for pharmacies and the place of birth.
	classPlace fhir.Class = 12
	// classConsent is visible only to applications with access.SharingConsent.
	classConsent fhir.Class = 13
	// classExtension covers all other extensions. That includes the reason for removal from registration, which can
	// reveal a move to Scotland, but already has this class in stored outlines. Views without classPlace remove it
	// separately.
	classExtension fhir.Class = 14
)

// classify returns the class of a field or list item. itemised means that each item has its own class.
func classify(member, item []byte) (class fhir.Class, itemised bool) {
	switch string(member) {
	case "resourceType", "id", "identifier", "meta":
		return classBase, false
	case "birthDate":
		return classBirthDate, false
	case "gender", "multipleBirthInteger", "deceasedDateTime":
		return classVital, false
	case "telecom", "contact":
		return classContact, false
	case "generalPractitioner":
		return classPractice, false
	case "managingOrganization":
		return classManaging, false
	case "name", "address", "extension":
		if item == nil {
			return classOther, true
		}
		return classifyItem(string(member), item), false
	}
	return classOther, false
}

func classifyItem(member string, item []byte) fhir.Class {
	switch member {
	case "name":
		switch fhir.StringField(item, "use") {
		case "usual", "nickname", "temp":
			return className
		}
		return classFormerName
	case "address":
		if fhir.StringField(item, "use") == "home" {
			return classHomeAddress
		}
		return classOtherAddress
	}
	url := fhir.StringField(item, "url")
	switch url[strings.LastIndexByte(url, '/')+1:] {
	case "Extension-UKCore-DeathNotificationStatus":
		return classDeathNotification
	case "Extension-UKCore-NominatedPharmacy", "Extension-UKCore-PreferredDispenserOrganization",
		"Extension-UKCore-MedicalApplianceSupplier", "patient-birthPlace":
		return classPlace
	case "consent.html":
		return classConsent
	}
	return classExtension
}

// plainView returns the visible classes of an unrestricted patient.
func plainView() fhir.Classes { return everything &^ fhir.ClassesOf(classConsent) }

// everything is the set of all classes.
const everything = ^fhir.Classes(0)

// plainViewOf is plainView for an application with those attributes.
func plainViewOf(allowed access.Attributes) fhir.Classes {
	if allowed.Has(access.SharingConsent) {
		return everything
	}
	return plainView()
}

// restrictedView returns the visible classes of a restricted patient, which reveal no location. It is an allowlist, so
// a new class is hidden by default. The managing organisation implies a location, and is hidden although the public API
// does not require that. See also classExtension.
func restrictedView() fhir.Classes {
	return fhir.ClassesOf(classBase, className, classFormerName, classBirthDate, classVital,
		classDeathNotification, classExtension)
}

// veryRestrictedView returns the visible classes of a very restricted patient, which reveal only that the record
// exists.
func veryRestrictedView() fhir.Classes { return fhir.ClassesOf(classBase) }

// viewOf returns the classes that the caller may see at a confidentiality.
func viewOf(caller access.Caller, s people.Security) fhir.Classes {
	switch s {
	case people.Unrestricted:
		return plainViewOf(caller.Attributes)
	case people.Restricted:
		if caller.Mode == access.PrivilegedApplication {
			return plainViewOf(caller.Attributes)
		}
		return restrictedView()
	}
	return veryRestrictedView()
}

// view redacts a version of a Patient for the caller, using the stricter of its own confidentiality and that of the
// current version, now. If the number has since been superseded or invalidated, only the identifiers and meta remain.
// The result may alias the stored bytes, and must not be modified.
func view(caller access.Caller, rec, now record.Record) ([]byte, error) {
	a, err := attributesOf(rec)
	if err != nil {
		return nil, err
	}
	standing, err := people.AccessStatusOf(now)
	if err != nil {
		return nil, err
	}
	shown := viewOf(caller, a.Security) & viewOf(caller, standing.Security)
	if standing.Status.State != people.Live {
		shown &= veryRestrictedView()
	}
	return a.view(rec.Body, shown, caller.Attributes)
}

// SearchView returns a stored Patient as a search shows it to the caller.
func SearchView(caller access.Caller, rec record.Record) ([]byte, error) {
	a, err := attributesOf(rec)
	if err != nil {
		return nil, err
	}
	// Restricted patients are redacted for every caller. Privileged applications see no address or practice.
	shown := fhir.ClassesOf(classBase, className, classBirthDate, classVital, classHomeAddress,
		classContact, classPractice, classDeathNotification)
	switch a.Security {
	case people.Unrestricted:
	case people.Restricted:
		shown &= restrictedView()
	default:
		shown &= veryRestrictedView()
	}
	if caller.Mode == access.PrivilegedApplication {
		shown &^= fhir.ClassesOf(classHomeAddress, classOtherAddress, classPractice)
	}
	return a.view(rec.Body, shown, caller.Attributes)
}

// view reduces a stored Patient to the given classes. It returns body itself if nothing is removed.
func (a *attributes) view(body []byte, shown fhir.Classes, allowed access.Attributes) ([]byte, error) {
	if !a.whole() || shown|fhir.ClassesOf(classConsent) != everything {
		spliced, ok := fhir.Splice(make([]byte, 0, len(body)), body, a.Outline, shown)
		if !ok {
			return nil, people.ErrCorrupt
		}
		body = spliced
	}
	placeless := shown.Has(classExtension) && !shown.Has(classPlace) && bytes.Contains(body, []byte(extensionRemoval))
	if a.Flags&flagInternalRemoval != 0 && !allowed.Has(access.ConfidentialRemovals) || !a.whole() && shown.Has(classConsent) || placeless {
		return withoutSecrets(body, allowed, placeless)
	}
	return body, nil
}
