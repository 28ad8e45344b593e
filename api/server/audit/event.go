package audit

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"vertebra/api/framework/access"
)

// The shape of a FHIR R4 AuditEvent, as far as it is used.
type (
	coding struct {
		System  string `json:"system,omitempty"`
		Code    string `json:"code,omitempty"`
		Display string `json:"display,omitempty"`
	}
	identifier struct {
		System string `json:"system,omitempty"`
		Value  string `json:"value"`
	}
	reference struct {
		Identifier *identifier `json:"identifier,omitempty"`
		Display    string      `json:"display,omitempty"`
	}
	concept struct {
		Coding []coding `json:"coding,omitempty"`
		Text   string   `json:"text,omitempty"`
	}
	network struct {
		Address string `json:"address"`
		Type    string `json:"type"`
	}
	agent struct {
		Role      []concept `json:"role,omitempty"`
		Who       reference `json:"who"`
		Requestor bool      `json:"requestor"`
		Network   *network  `json:"network,omitempty"`
	}
	detail struct {
		Type        string `json:"type"`
		ValueString string `json:"valueString"`
	}
	entity struct {
		What   *reference `json:"what,omitempty"`
		Type   *coding    `json:"type,omitempty"`
		Name   string     `json:"name,omitempty"`
		Detail []detail   `json:"detail,omitempty"`
	}
	source struct {
		Observer reference `json:"observer"`
	}
	event struct {
		ResourceType   string    `json:"resourceType"`
		ID             string    `json:"id"`
		Type           coding    `json:"type"`
		Subtype        []coding  `json:"subtype"`
		Action         string    `json:"action"`
		Recorded       string    `json:"recorded"`
		Outcome        string    `json:"outcome"`
		OutcomeDesc    string    `json:"outcomeDesc,omitempty"`
		PurposeOfEvent []concept `json:"purposeOfEvent,omitempty"`
		Agent          []agent   `json:"agent"`
		Source         source    `json:"source"`
		Entity         []entity  `json:"entity,omitempty"`
	}
)

const (
	systemNumber       = "https://fhir.nhs.uk/Id/nhs-number"
	systemUser         = "https://fhir.nhs.uk/Id/sds-user-id"
	systemRole         = "https://fhir.nhs.uk/Id/sds-role-profile-id"
	systemOrganisation = "https://fhir.nhs.uk/Id/ods-organization-code"
	systemApplication  = "urn:vertebra:application"
	systemOperation    = "urn:vertebra:operation"
)

// EventID returns the ID of an entry's AuditEvent. It replaces @, which FHIR IDs may not contain.
func EventID(log string, number uint64) string {
	return strings.ReplaceAll(log, "@", ".") + "." + strconv.FormatUint(number, 10)
}

// AppendEvent appends r as a FHIR R4 AuditEvent in JSON, without a trailing newline.
func AppendEvent(b []byte, r *Record) ([]byte, error) {
	outcome := "0" // success, minor failure, serious failure (audit-event-outcome)
	if r.Status >= 500 {
		outcome = "8"
	} else if r.Status >= 400 || r.Status == 0 {
		outcome = "4"
	}
	e := event{
		ResourceType: "AuditEvent", ID: EventID(r.Log, r.Number),
		Type:     coding{"http://terminology.hl7.org/CodeSystem/audit-event-type", "rest", "RESTful Operation"},
		Subtype:  []coding{{System: systemOperation, Code: r.Service + "/" + r.Operation}},
		Action:   "R",
		Recorded: time.UnixMicro(r.Time).UTC().Format("2006-01-02T15:04:05.000000Z"),
		Outcome:  outcome, OutcomeDesc: strings.TrimSpace(strconv.Itoa(r.Status) + " " + r.Code),
		Agent:  agents(r),
		Source: source{reference{Display: r.Log}},
	}
	if r.Changes {
		e.Action = "U"
	}
	if r.Reason != "" {
		e.PurposeOfEvent = []concept{{Text: r.Reason}}
	}
	for _, s := range r.Subjects {
		e.Entity = append(e.Entity, entity{
			What: &reference{Identifier: &identifier{systemNumber, string(s)}},
			Type: &coding{"http://terminology.hl7.org/CodeSystem/audit-entity-type", "1", "Person"},
		})
	}
	if r.Kinds != 0 {
		e.Entity = append(e.Entity, entity{Name: "records", Detail: r.Kinds.details()})
	}
	if r.Request != "" {
		e.Entity = append(e.Entity, entity{Name: "request", Detail: []detail{{"X-Request-ID", r.Request}}})
	}
	text, err := json.Marshal(e)
	return append(b, text...), err
}

// agents returns the user, application and organisation behind an access.
func agents(r *Record) []agent {
	var all []agent
	add := func(system, value string, requestor bool) {
		if value != "" {
			all = append(all, agent{Who: reference{Identifier: &identifier{system, value}}, Requestor: requestor})
		}
	}
	add(systemUser, r.User, true)
	add(systemNumber, r.Patient, true)
	add(systemApplication, r.Application, len(all) == 0)
	add(systemOrganisation, r.Organisation, false)
	if len(all) == 0 && r.Mode != "" {
		all = append(all, agent{Who: reference{Display: "Not shown"}, Requestor: true})
	} else if len(all) == 0 {
		all = append(all, agent{Who: reference{Display: "nobody who was known"}, Requestor: true})
	}
	switch {
	case strings.HasPrefix(r.Role, access.MailboxScopePrefix): // it is not the ID of a user's role
		all[0].Role = []concept{{Text: r.Role}}
	case r.Role != "" && r.Mode != modeProxy:
		all[0].Role = []concept{{Coding: []coding{{System: systemRole, Code: r.Role}}}}
	}
	if r.Mode != "" {
		all[0].Role = append(all[0].Role, concept{Text: r.Mode})
	}
	if r.Source != "" {
		all[0].Network = &network{r.Source, "2"}
	}
	return all
}
