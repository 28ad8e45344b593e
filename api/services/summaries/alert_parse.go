package summaries

import (
	"cmp"
	"strings"

	"vertebra/api/fhir"
)

// The extension and systems that an alert uses.
const (
	messageExtension   = "https://fhir.nhs.uk/StructureDefinition/Extension-SCR-NotificationMessage"
	alertTypeSystem    = "https://fhir.nhs.uk/CodeSystem/SCR-AlertType"
	alertReasonSystem  = "https://fhir.nhs.uk/CodeSystem/SCR-AlertReason"
	organisationSystem = "https://fhir.nhs.uk/Id/ods-organization-code"
	userSystem         = "https://fhir.nhs.uk/Id/sds-user-id"
	asidSystem         = "https://fhir.nhs.uk/Id/nhsSpineASID"
)

// ParseAlert parses and validates an AuditEvent. If the event names no source and asid has twelve digits, that calling
// system becomes the source.
func ParseAlert(body []byte, asid string) (Alert, error) {
	event, err := parseForm(body, "AuditEvent")
	if err != nil {
		return Alert{}, err
	}
	n, err := checkAlert(event)
	if err := checkContent(event, err); err != nil {
		return Alert{}, err
	}
	nameSource(event, asid)
	return Alert{n, event.JSON()}, nil
}

// checkAlert returns the NHS number of an alert, or the first error in the fields that the privacy officer needs.
func checkAlert(event *fhir.Value) (fhir.Number, error) {
	if err := cmp.Or(
		checkMessage(event.Get("extension")),
		requireValid(event.Get("id"), anyText, "id"),
		requireValid(event.Get("recorded"), isDateTime, "recorded"),
		checkReason(event),
		checkEntity(event.Get("entity")),
	); err != nil {
		return "", err
	}
	// There must be one agent of each kind, and none may be the requestor.
	agents := event.Get("agent")
	patient, err := agent(agents, numberSystem)
	if err != nil {
		return "", err
	}
	if _, err := agent(agents, organisationSystem); err != nil {
		return "", err
	}
	user, err := agent(agents, userSystem)
	if err != nil {
		return "", err
	}
	if !hasRole(user) {
		return "", badValue("Missing 'role' text or coding for" + agentNamed(userSystem))
	}
	number := patient.Get("who").Get("identifier").Get("value").Str()
	n, ok := fhir.ParseNumber(number)
	if !ok {
		return "", InvalidValue(number, "NHS_NUMBER")
	}
	return n, nil
}

// checkMessage requires exactly one extension with the message for the privacy officer.
func checkMessage(extensions *fhir.Value) error {
	const named = "'extension' with 'url' '" + messageExtension + "'"
	var found []*fhir.Value
	for _, extension := range extensions.List() {
		if extension.Get("url").Str() == messageExtension {
			found = append(found, extension.Get("valueString"))
		}
	}
	switch len(found) {
	case 0:
		return badValue("Missing " + named)
	case 1:
		return requireValid(found[0], anyText, "extension.valueString")
	}
	return badValue("Expecting exactly one " + named)
}

// checkReason checks the alert's type and subtype, and their combination.
func checkReason(event *fhir.Value) error {
	kind, reasons := event.Get("type"), event.Get("subtype").List()
	if len(reasons) != 1 {
		return badValue("Expecting exactly one 'subtype'")
	}
	err := cmp.Or(
		requireEqual(kind.Get("system"), alertTypeSystem, "type.system"),
		requireValid(kind.Get("code"), func(code string) bool { return code == "1" || code == "2" }, "type.code"),
		requireEqual(reasons[0].Get("system"), alertReasonSystem, "subtype.system"),
		requireValid(reasons[0].Get("code"), func(code string) bool { return len(code) == 1 && code >= "1" && code <= "6" }, "subtype.code"),
		requireValid(reasons[0].Get("display"), anyText, "subtype.display"),
	)
	if err != nil {
		return err
	}
	switch pair := kind.Get("code").Str() + reasons[0].Get("code").Str(); pair {
	case "15", "24", "26":
		return badValue("Invalid combination of alert type '" + pair[:1] + "' and alert subtype '" + pair[1:] + "'.")
	}
	return nil
}

// checkEntity requires exactly one entity, with an identifier.
func checkEntity(entities *fhir.Value) error {
	if len(entities.List()) != 1 {
		return badValue("Expecting exactly one 'entity'")
	}
	return requireValid(entities.At(0).Get("what").Get("identifier").Get("value"), anyText, "entity.what.identifier.value")
}

func agentNamed(system string) string {
	return " 'agent' entry with 'who.identifier.system' '" + system + "'"
}

// agent returns the only agent with an identifier in the given system.
func agent(agents *fhir.Value, system string) (*fhir.Value, error) {
	var found []*fhir.Value
	for _, a := range agents.List() {
		id := a.Get("who").Get("identifier")
		if id.Get("system").Str() == system && anyText(id.Get("value").Str()) {
			found = append(found, a)
		}
	}
	switch {
	case len(found) == 0:
		return nil, badValue("Missing" + agentNamed(system) + " and non-empty 'value'")
	case len(found) > 1:
		return nil, badValue("Expecting exactly one" + agentNamed(system) + " and non-empty 'value'")
	}
	if requestor := found[0].Get("requestor"); requestor == nil || requestor.Kind != fhir.KindBool || requestor.Text != "false" {
		return nil, badValue("Missing or unsupported 'requestor' value for" + agentNamed(system))
	}
	return found[0], nil
}

// hasRole reports whether an agent has a role, as text or as a code.
func hasRole(agent *fhir.Value) bool {
	for _, role := range agent.Get("role").List() {
		if anyText(role.Get("text").Str()) || strings.TrimSpace(role.Get("coding").At(0).Get("code").Str()) != "" {
			return true
		}
	}
	return false
}

// nameSource gives an event without a source the calling system as its source.
func nameSource(event *fhir.Value, asid string) {
	known := len(asid) == 12 && strings.Trim(asid, "0123456789") == ""
	if !known || anyText(event.Get("source").Get("observer").Get("identifier").Get("value").Str()) {
		return
	}
	identifier := object(object(object(event, "source"), "observer"), "identifier")
	identifier.Set("system", fhir.NewString(asidSystem))
	identifier.Set("value", fhir.NewString(asid))
}

// object returns a field of v, after setting it to an empty object if it is not an object.
func object(v *fhir.Value, name string) *fhir.Value {
	member := v.Get(name)
	if member == nil || member.Kind != fhir.KindObject {
		member = fhir.NewObject()
		v.Set(name, member)
	}
	return member
}
