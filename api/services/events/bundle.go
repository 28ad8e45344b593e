package events

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
)

// The systems and profiles of the public examples.
const (
	careConnect    = "https://fhir.hl7.org.uk/STU3/StructureDefinition/CareConnect-"
	careExtension  = "https://fhir.hl7.org.uk/STU3/StructureDefinition/Extension-CareConnect-"
	spineExtension = "https://fhir.nhs.uk/STU3/StructureDefinition/Extension-"
	spineCodes     = "https://fhir.nhs.uk/STU3/CodeSystem/"
	numberSystem   = "https://fhir.nhs.uk/Id/nhs-number"
	odsSystem      = "https://fhir.nhs.uk/Id/ods-organization-code"
	nationalBody   = directoryPrefix + "X26"
)

// bundle builds a message Bundle.
type bundle struct {
	o       *eventContext
	event   string
	made    int
	entries []*fhir.Value
}

// bundle renders a demographic event as a message, with the resources of the published examples. All IDs derive from
// the event's ID, so rendering it again gives the same bytes.
func (o *eventContext) bundle(event string) *fhir.Value {
	b := &bundle{o: o, event: event}
	id := b.uuid()
	header := b.uuid()
	b.entries = append(b.entries, nil) // reserved for the header, which needs the focus
	focus := b.resources()
	b.entries[0] = entry(header, b.header(header, focus))
	return fhir.Object("resourceType", "Bundle", "id", id,
		"meta", profile("http://hl7.org/fhir/STU3/StructureDefinition/Bundle"),
		"type", "message", "entry", fhir.NewArray(b.entries...))
}

func (b *bundle) uuid() string {
	b.made++
	return uuidOf(b.o.event.ID, b.event, strconv.Itoa(b.made))
}

func entry(id string, resource *fhir.Value) *fhir.Value {
	return fhir.Object("fullUrl", "urn:uuid:"+id, "resource", resource)
}

// add appends a resource with the given field names and values, and returns its ID.
func (b *bundle) add(id, kind string, members ...any) string {
	v := fhir.Object("resourceType", kind, "id", id, "meta", profile(careConnect+kind+"-1"))
	v.Properties = append(v.Properties, fhir.Object(members...).Properties...)
	b.entries = append(b.entries, entry(id, v))
	return id
}

func profile(url string) *fhir.Value {
	return fhir.Object("profile", fhir.NewArray(fhir.NewString(url)))
}

func reference(id string) *fhir.Value { return fhir.Object("reference", "urn:uuid:"+id) }

func coding(system, code, display string) *fhir.Value {
	c := fhir.Object("system", system, "code", code)
	if display != "" {
		c.Set("display", fhir.NewString(display))
	}
	return c
}

func concept(codings ...*fhir.Value) *fhir.Value {
	return fhir.Object("coding", fhir.NewArray(codings...))
}

// header returns the MessageHeader.
func (b *bundle) header(id, focus string) *fhir.Value {
	o := b.o
	about := o.people.after
	if o.mother.known() { // the routing demographics of a birth are the mother's
		about = o.mother
	}
	meta := profile("https://fhir.nhs.uk/STU3/StructureDefinition/Event-MessageHeader-1")
	meta.SetFirst("lastUpdated", fhir.NewString(instant(o.at)))
	meta.SetFirst("versionId", fhir.NewString(strconv.FormatUint(max(o.people.after.version, 1), 10)))
	t, _ := messageType(b.event)
	return fhir.Object("resourceType", "MessageHeader", "id", id, "meta", meta,
		"extension", fhir.NewArray(routing(about), fhir.Object("url", spineExtension+"MessageEventType-1",
			"valueCodeableConcept", concept(coding(spineCodes+"MessageEventType-1", "new", "New event message")))),
		"event", coding(spineCodes+"EventType-1", b.event, t.Display),
		"timestamp", instant(o.at),
		"source", fhir.Object("contact", fhir.Object("system", "email", "value", "ssd.nationalservicedesk@nhs.net"),
			"endpoint", "urn:nhs:addressing:asid:"+ownASID),
		"responsible", fhir.Object("reference", nationalBody, "display", "NHS DIGITAL"),
		"focus", fhir.NewArray(reference(focus)))
}

// routing returns the extension by which a receiver identifies the patient.
func routing(p person) *fhir.Value {
	parts := fhir.NewArray(
		fhir.Object("url", "nhsNumber", "valueIdentifier", fhir.Object("system", numberSystem, "value", p.number)))
	if name := humanName(p); name != nil {
		parts.Items = append(parts.Items, fhir.Object("url", "name", "valueHumanName", name))
	}
	if p.birth() != "" {
		parts.Items = append(parts.Items, fhir.Object("url", "birthDateTime", "valueDateTime", p.birth()))
	}
	return fhir.Object("url", spineExtension+"RoutingDemographics-1", "extension", parts)
}

// humanName returns the patient's usual name in STU3 form, or nil.
func humanName(p person) *fhir.Value {
	var chosen gjson.Result
	gjson.GetBytes(p.body, "name").ForEach(func(_, n gjson.Result) bool {
		if !chosen.Exists() || n.Get("use").Str == "usual" {
			chosen = n
		}
		return true
	})
	if !chosen.Exists() {
		return nil
	}
	return fhir.Object("use", "official", "family", parsed(chosen.Get("family")),
		"given", parsed(chosen.Get("given")), "prefix", parsed(chosen.Get("prefix")))
}

// parsed converts a field of a stored Patient. It returns nil if the field is absent.
func parsed(r gjson.Result) *fhir.Value {
	if !r.Exists() {
		return nil
	}
	v, err := fhir.ParseJSON([]byte(r.Raw))
	if err != nil {
		return nil
	}
	return v
}

// resources adds the resources after the header, and returns the ID of the focus.
func (b *bundle) resources() (focus string) {
	switch b.o.family {
	case fact.GPChange:
		return b.changeOfGP()
	case fact.AddressChange:
		b.service(nationalBody)
		patient := b.uuid()
		focus = b.communication(b.o.people.after, patient)
		// The old address comes first.
		list := fhir.Array(
			address(b.o.before().home(), "old"),
			address(b.o.people.after.home(), "home"),
		)
		b.patient(patient, b.o.people.after, "address", list)
		return focus
	case fact.Death:
		return b.death()
	case fact.Birth:
		return b.birth()
	}
	return b.recordChange()
}

// service adds the HealthcareService that represents the demographics service.
func (b *bundle) service(provider string) {
	const types = spineCodes + "EMS-HealthcareServiceType-1"
	b.add(b.uuid(), "HealthcareService",
		"identifier", fhir.NewArray(fhir.Object("system", types, "value", "PDS")),
		"providedBy", fhir.Object("reference", provider),
		"type", fhir.NewArray(concept(coding(types, "PDS", "Personal Demographics Service"))))
}

// communication adds the Communication that is the message's focus.
func (b *bundle) communication(p person, patient string) string {
	about := reference(patient)
	// FAMILY, Given.
	name := humanName(p)
	about.Set("display", fhir.NewString(strings.TrimSuffix(name.Get("family").Str()+", "+name.Get("given").At(0).Str(), ", ")))
	return b.add(b.uuid(), "Communication", "status", "completed", "subject", about, "sent", instant(b.o.at),
		"payload", fhir.NewArray(fhir.Object("contentReference", about)))
}

// patient adds a Patient with its identifier, name, gender, birth date and any further fields.
func (b *bundle) patient(id string, p person, members ...any) string {
	pairs := []any{"identifier", fhir.NewArray(fhir.Object("extension", fhir.NewArray(fhir.Object("url", careExtension+"NHSNumberVerificationStatus-1",
		"valueCodeableConcept", concept(coding("https://fhir.hl7.org.uk/STU3/CareConnect-NHSNumberVerificationStatus-1", "01", "Number present and verified")))),
		"system", numberSystem, "value", p.number))}
	if name := humanName(p); name != nil {
		pairs = append(pairs, "name", fhir.NewArray(name))
	}
	pairs = append(pairs, "gender", parsed(gjson.GetBytes(p.body, "gender")),
		"birthDate", parsed(gjson.GetBytes(p.body, "birthDate")))
	return b.add(id, "Patient", append(pairs, members...)...)
}

func (b *bundle) organisation(id, ods, name string) string {
	members := []any{"identifier", fhir.NewArray(fhir.Object("system", odsSystem, "value", ods))}
	if name != "" {
		members = append(members, "name", name)
	}
	return b.add(id, "Organization", members...)
}

// changeOfGP adds the Patient, the new practice and the registration that has ended.
func (b *bundle) changeOfGP() (focus string) {
	now, before := b.o.people.after, b.o.before().registration()
	b.service(nationalBody)
	patient, practice := b.uuid(), b.uuid()
	focus = b.communication(now, patient)
	if now.practice() == "" {
		b.patient(patient, now, "address", b.home(now))
	} else {
		b.patient(patient, now, "address", b.home(now), "generalPractitioner", fhir.NewArray(reference(practice)))
		b.organisation(practice, now.practice(), "")
	}
	if before.Practice == "" {
		return focus
	}
	former, period := b.uuid(), fhir.Object("end", instant(b.o.at))
	if before.Start != "" {
		period.SetFirst("start", fhir.NewString(before.Start))
	}
	b.add(b.uuid(), "EpisodeOfCare", "status", "finished",
		"type", fhir.NewArray(concept(coding(spineCodes+"EMS-PDS-PatientCareProvisionType-1", "1", "Primary care"))),
		"patient", reference(patient), "managingOrganization", reference(former), "period", period)
	b.organisation(former, before.Practice, "")
	return focus
}

// home returns an array with the patient's home address, or nil.
func (b *bundle) home(p person) *fhir.Value {
	if a := address(p.home(), "home"); a != nil {
		return fhir.NewArray(a)
	}
	return nil
}

func address(a gjson.Result, use string) *fhir.Value {
	if !a.Exists() {
		return nil
	}
	return fhir.Object("use", use, "line", parsed(a.Get("line")),
		"city", parsed(a.Get("city")), "district", parsed(a.Get("district")),
		"postalCode", parsed(a.Get("postalCode")), "period", parsed(a.Get("period")))
}

// death adds the resources of a death notification.
func (b *bundle) death() (focus string) {
	p := b.o.people.after
	patient, body := b.uuid(), b.uuid()
	focus = b.communication(p, patient)
	members := []any{"deceasedDateTime", parsed(gjson.GetBytes(p.body, "deceasedDateTime"))}
	if status := deathStatus(p); status != "" {
		members = append(members, "extension", fhir.NewArray(fhir.Object("url", careExtension+"DeathNotificationStatus-1",
			"extension", fhir.NewArray(fhir.Object("url", "deathNotificationStatus", "valueCodeableConcept",
				concept(coding("https://fhir.hl7.org.uk/STU3/CareConnect-DeathNotificationStatus-1", status, cmp.Or(map[string]string{"1": "Informal", "2": "Formal"}[status], "Removed"))))))))
	}
	b.patient(patient, p, members...)
	b.organisation(body, "X26", "NHS DIGITAL")
	b.service("urn:uuid:" + body)
	return focus
}

// deathStatus returns 1 for an informal notification, 2 for a formal one, or U if it was removed.
func deathStatus(p person) (code string) {
	gjson.GetBytes(p.body, "extension").ForEach(func(_, e gjson.Result) bool {
		if strings.HasSuffix(e.Get("url").Str, "DeathNotificationStatus") {
			code = e.Get(`extension.#(url=="deathNotificationStatus").valueCodeableConcept.coding.0.code`).Str
		}
		return code == ""
	})
	if code == "" {
		return "U"
	}
	return code
}

// recordChange adds the Patient and a Provenance. For a merge, the Patient has the superseded number.
func (b *bundle) recordChange() (focus string) {
	focus = b.uuid()
	b.patient(focus, b.o.people.after)
	b.add(b.uuid(), "Provenance", "target", fhir.NewArray(reference(focus)), "recorded", instant(b.o.at),
		"agent", fhir.NewArray(fhir.Object(
			"role", fhir.NewArray(concept(coding("http://hl7.org/fhir/v3/ParticipationType", "AUT", ""))),
			"whoReference", fhir.Object("reference", nationalBody))))
	return focus
}
