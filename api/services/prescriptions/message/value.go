package message

import (
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
)

// The identifier systems and extensions that messages use.
const (
	orderNumberSystem = "https://fhir.nhs.uk/Id/prescription-order-number"
	// oldOrderNumberSystem appears in the early national examples.
	oldOrderNumberSystem = "https://fhir.nhs.uk/Id/prescription-short-form"
	itemNumberSystem     = "https://fhir.nhs.uk/Id/prescription-order-item-number"
	organisationCode     = "https://fhir.nhs.uk/Id/ods-organization-code"
	nhsNumberSystem      = "https://fhir.nhs.uk/Id/nhs-number"
	roleSystem           = "https://fhir.nhs.uk/Id/sds-role-profile-id"
	userSystem           = "https://fhir.nhs.uk/Id/sds-user-id"
	uuidSystem           = "https://tools.ietf.org/html/rfc4122"

	structures             = "https://fhir.nhs.uk/StructureDefinition/"
	codeSystems            = "https://fhir.nhs.uk/CodeSystem/"
	extPrescriptionType    = structures + "Extension-DM-PrescriptionType"
	extResponsible         = structures + "Extension-DM-ResponsiblePractitioner"
	extSiteType            = structures + "Extension-DM-PerformerSiteType"
	extLongID              = structures + "Extension-DM-PrescriptionId"
	extGroupIdentifier     = structures + "Extension-DM-GroupIdentifier"
	extStatusHistory       = structures + "Extension-DM-PrescriptionStatusHistory"
	extDispensingPerformer = structures + "Extension-DM-DispensingPerformer"
	extRepeat              = structures + "Extension-EPS-RepeatInformation"
	extDispensing          = structures + "Extension-EPS-DispensingInformation"
	extDispensingRelease   = structures + "Extension-EPS-DispensingReleaseInformation"
	extPrescription        = structures + "Extension-EPS-Prescription"
	extBusinessStatus      = structures + "Extension-EPS-TaskBusinessStatus"
	extRelationships       = structures + "Extension-ODS-OrganisationRelationships"
	extNonDispensing       = structures + "Extension-DM-PrescriptionNonDispensingReason"
	extReplacementOf       = structures + "Extension-replacementOf"
	extMessageID           = structures + "Extension-MessageHeader-messageId"
	extSupportingInfo      = structures + "Extension-Spine-supportingInfo"
	extSupportingOrder     = structures + "Extension-Spine-supportingInfo-prescription"
	extPending             = structures + "Extension-PendingCancellation"
	extHistory             = structures + "Extension-EPS-PrescriptionStatusHistory"
	extRepeatInformation   = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-MedicationRepeatInformation"
)

// at follows a path of field names, taking the first element of each array.
func at(v *fhir.Value, names ...string) *fhir.Value {
	for _, name := range names {
		v = first(v).Get(name)
	}
	return first(v)
}

func first(v *fhir.Value) *fhir.Value {
	if v != nil && v.Kind == fhir.KindArray {
		return v.At(0)
	}
	return v
}

// text returns the string at a path.
func text(v *fhir.Value, names ...string) string { return at(v, names...).Str() }

// kind returns the type of a resource.
func kind(v *fhir.Value) string { return v.Get("resourceType").Str() }

// extension returns the extension with the given URL, or nil.
func extension(v *fhir.Value, url string) *fhir.Value {
	for _, e := range v.Get("extension").List() {
		if e.Get("url").Str() == url {
			return e
		}
	}
	return nil
}

// identifier returns the value of v's identifier in the given system, or "". The field may be an object or an array.
func identifier(v *fhir.Value, system string) string {
	ids := v.Get("identifier")
	if ids != nil && ids.Kind == fhir.KindObject {
		ids = fhir.NewArray(ids)
	}
	for _, id := range ids.List() {
		if id.Get("system").Str() == system {
			return id.Get("value").Str()
		}
	}
	return ""
}

// codingOf returns the coding of a system in a CodeableConcept; nil when it has none.
func codingOf(v *fhir.Value, system string) *fhir.Value {
	for _, c := range v.Get("coding").List() {
		if c.Get("system").Str() == system {
			return c
		}
	}
	return nil
}

// integer returns the value of an extension of any integer type.
func integer(v *fhir.Value) (int, bool) {
	if v == nil {
		return 0, false
	}
	for _, name := range [...]string{"valueInteger", "valueUnsignedInt", "valuePositiveInt"} {
		if n := v.Get(name); n != nil {
			return number(n)
		}
	}
	return 0, false
}

// number parses an integer. It also accepts a string, which some systems send.
func number(v *fhir.Value) (int, bool) {
	if v == nil || v.Kind != fhir.KindNumber && v.Kind != fhir.KindString {
		return 0, false
	}
	n, err := strconv.Atoi(v.Text)
	return n, err == nil
}

// parseTime parses a date, or a dateTime with seconds. A date means the start of that British day.
func parseTime(v *fhir.Value) (time.Time, bool) {
	span, ok := calendar.Parse(v.Str())
	if !ok || span.Precision != calendar.ToDay && span.Precision != calendar.ToSecond {
		return time.Time{}, false
	}
	return span.Start, true
}

// repeats returns the numbers of repeats allowed and already issued from Extension-EPS-RepeatInformation. Each is -1 if
// absent.
func repeats(v *fhir.Value) (allowed, issued int) {
	allowed, issued = -1, -1
	e := extension(v, extRepeat)
	if n, ok := integer(extension(e, "numberOfRepeatsAllowed")); ok {
		allowed = n
	}
	if n, ok := integer(extension(e, "numberOfRepeatsIssued")); ok {
		issued = n
	}
	return allowed, issued
}

// issueCount converts a number of repeats to a number of issues, and -1 to 0.
func issueCount(repeats int) int { return max(repeats+1, 0) }
