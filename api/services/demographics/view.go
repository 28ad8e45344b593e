package demographics

import (
	"bytes"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// The classes of what is in a Patient, as far as somebody may be kept from seeing
// it. They are in stored outlines: never reused, never renumbered.
const (
	// classOther: members that the contract does not name.
	classOther fhir.Class = 0
	// classBase: resourceType, id, identifier and meta.
	classBase fhir.Class = 1
	// className: usual, nickname and temp names; classFormerName all others.
	className       fhir.Class = 2
	classFormerName fhir.Class = 3
	classBirthDate  fhir.Class = 4
	// classVital: gender, multiple birth and death.
	classVital        fhir.Class = 5
	classHomeAddress  fhir.Class = 6
	classOtherAddress fhir.Class = 7
	// classContact: telecom and emergency contacts.
	classContact fhir.Class = 8
	// classPractice: the general practitioner.
	classPractice fhir.Class = 9
	// classManaging: the managing organisation.
	classManaging fhir.Class = 10
	// classDeathNotification: that extension.
	classDeathNotification fhir.Class = 11
	// classPlace: extensions that say where somebody goes or comes from: pharmacies and
	// the place of birth.
	classPlace fhir.Class = 12
	// classConsent: for applications with access.SharingConsent only.
	classConsent fhir.Class = 13
	// classExtension: all other extensions. One is a place and has no class of its own, since it is in
	// many outlines as this: why somebody was removed from registration, such as a move to Scotland.
	// Views that show no places leave it out when they are made.
	classExtension fhir.Class = 14
)

// classify gives a part of a Patient its class.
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
		switch fhir.MemberText(item, "use") {
		case "usual", "nickname", "temp":
			return className
		}
		return classFormerName
	case "address":
		if fhir.MemberText(item, "use") == "home" {
			return classHomeAddress
		}
		return classOtherAddress
	}
	url := fhir.MemberText(item, "url")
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

// plainView is what is seen of an unrestricted person.
func plainView() fhir.Classes { return everything &^ fhir.ClassesOf(classConsent) }

// everything there may be in a Patient.
const everything = ^fhir.Classes(0)

// plainViewOf is plainView for an application with those attributes.
func plainViewOf(told access.Attributes) fhir.Classes {
	if told.Has(access.SharingConsent) {
		return everything
	}
	return plainView()
}

// restrictedView is what is seen of a restricted person: nothing that says where the
// person is. It lists what is shown, so that a new class is hidden until somebody
// decides; the managing organisation is hidden though contract 1.5 does not name it,
// since it is a place. Nor is the reason for removal from registration shown, though it is of a class
// that is: see classExtension.
func restrictedView() fhir.Classes {
	return fhir.ClassesOf(classBase, className, classFormerName, classBirthDate, classVital,
		classDeathNotification, classExtension)
}

// veryRestrictedView is what anybody sees of a very restricted person: that there is
// one (contract 1.4).
func veryRestrictedView() fhir.Classes { return fhir.ClassesOf(classBase) }

// viewOf is what the caller sees of a person of that confidentiality.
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

// View returns a version of a stored Patient as the caller may see it. What has been restricted
// since is hidden: now is the newest version. Where the number stands for nobody or for somebody
// else by now, it is seen only that there was one. The bytes are the stored ones when nothing is
// hidden; do not change them.
func View(caller access.Caller, rec, now record.Record) ([]byte, error) {
	a, err := attributesOf(rec)
	if err != nil {
		return nil, err
	}
	standing, err := people.StandingOf(now)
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
	// Restricted people are reduced for every caller; privileged applications get no address and no practice.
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

// view cuts a stored Patient down to what is shown. Who has no consent in it is shown as stored to
// most callers.
func (a *attributes) view(body []byte, shown fhir.Classes, told access.Attributes) ([]byte, error) {
	if !a.whole() || shown|fhir.ClassesOf(classConsent) != everything {
		spliced, ok := fhir.Splice(make([]byte, 0, len(body)), body, a.Outline, shown)
		if !ok {
			return nil, people.ErrCorrupt
		}
		body = spliced
	}
	placeless := shown.Has(classExtension) && !shown.Has(classPlace) && bytes.Contains(body, []byte(extensionRemoval))
	if a.Flags&flagInternalRemoval != 0 && !told.Has(access.ConfidentialRemovals) || !a.whole() && shown.Has(classConsent) || placeless {
		return withoutSecrets(body, told, placeless)
	}
	return body, nil
}
