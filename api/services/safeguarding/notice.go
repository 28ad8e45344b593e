package safeguarding

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// eventAccessed is the type of the event that an access in unscheduled care emits.
const eventAccessed = "cpis-accessed"

// noticeWorkflow is the workflow of the messages to local authorities.
const noticeWorkflow = "CPIS_ALERT"

// accessEvent is the body of eventAccessed.
type accessEvent struct {
	Access
	// Plans maps an authority's code to the types of its plans.
	Plans map[string][]string `json:"plans"`
}

func typesByAuthority(plans []plan) map[string][]string {
	types := map[string][]string{}
	for _, p := range plans {
		types[p.Authority.Code] = append(types[p.Authority.Code], p.PlanType)
	}
	return types
}

// noticeBody is the body of a notice.
type noticeBody struct {
	Event     string      `json:"event"`
	NHSNumber fhir.Number `json:"nhsNumber"`
	PlanTypes []string    `json:"planTypes"`
	*Access   `json:",omitempty"`
}

// notify notifies each authority that holds a plan of an access, and of an NHS number that has been merged or
// invalidated, so that it can upload the plan under the new number.
func notify(r record.Reader, e service.Event) ([]service.Notice, error) {
	var types map[string][]string
	switch e.Type {
	case eventAccessed:
		var a accessEvent
		if json.Unmarshal(e.Body, &a) != nil {
			return nil, nil
		}
		return notices(e, "accessed", a.Plans, &a.Access), nil
	case fact.NumberChange:
		rec, _, err := r.Get(people.Key(fhir.Number(e.Subject)))
		if err != nil {
			return nil, err
		}
		if s, err := people.AccessStatusOf(rec); err != nil || s.Status.State == people.Live {
			return nil, nil
		}
		plans, err := planTable.All(r, e.Subject)
		if err != nil {
			return nil, err
		}
		types = typesByAuthority(plans)
	}
	return notices(e, "nhs-number-inactivated", types, nil), nil
}

// notices returns one notice for each authority, sorted by code so that the IDs are the same on every attempt.
func notices(e service.Event, event string, types map[string][]string, a *Access) (all []service.Notice) {
	for n, authority := range slices.Sorted(maps.Keys(types)) {
		body, err := json.Marshal(noticeBody{event, fhir.Number(e.Subject), types[authority], a})
		if err != nil {
			return nil
		}
		all = append(all, service.Notice{
			ID: fmt.Sprintf("cpis/%s/%d", e.Position, n), Authority: authority,
			Workflow: noticeWorkflow, ContentType: service.PlainJSON, Body: body,
		})
	}
	return all
}
