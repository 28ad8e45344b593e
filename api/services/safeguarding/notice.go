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

// EventAccessed is the type of the event that an access in unscheduled care makes.
const EventAccessed = "cpis-accessed"

// NoticeWorkflow is the workflow of the messages to local authorities.
const NoticeWorkflow = "CPIS_ALERT"

// accessed is the body of EventAccessed.
type accessed struct {
	Access
	// Plans are the types that each authority holds of the person.
	Plans map[string][]string `json:"plans"`
}

func newEvent(q Query, plans []Plan) (record.Event, error) {
	a := accessed{Access: q.access, Plans: map[string][]string{}}
	for _, p := range plans {
		a.Plans[p.Authority.Code] = append(a.Plans[p.Authority.Code], p.PlanType)
	}
	body, err := json.Marshal(a)
	return record.Event{Type: EventAccessed, Subject: q.Subject(), Body: body}, err
}

// told is the body of a notice.
type told struct {
	Event     string      `json:"event"`
	NHSNumber fhir.Number `json:"nhsNumber"`
	PlanTypes []string    `json:"planTypes"`
	*Access   `json:",omitempty"`
}

// Told is service.Service.Told: each authority that holds a plan is told of an access, and of a number that is nobody's any more, so
// that it holds the plan under another (contract 4.2). An authority without a mailbox looks at the accesses itself.
func Told(r record.Reader, e service.Event) ([]service.Notice, error) {
	types := map[string][]string{}
	switch e.Type {
	case EventAccessed:
		var a accessed
		if json.Unmarshal(e.Body, &a) != nil {
			return nil, nil
		}
		return notices(e, "accessed", a.Plans, &a.Access), nil
	case fact.NumberChange:
		rec, _, err := r.Get(record.Key{Subject: e.Subject, Table: record.Demographics})
		if err != nil {
			return nil, err
		}
		if s, err := people.StandingOf(rec); err != nil || s.Status.State == people.Live {
			return nil, nil
		}
		plans, _, err := allPlans(r, fhir.Number(e.Subject))
		if err != nil {
			return nil, err
		}
		for _, p := range plans {
			types[p.Authority.Code] = append(types[p.Authority.Code], p.PlanType)
		}
	}
	return notices(e, "nhs-number-inactivated", types, nil), nil
}

// notices tells each authority once, in the order of their codes: every attempt is to be the same.
func notices(e service.Event, event string, types map[string][]string, a *Access) (all []service.Notice) {
	for n, authority := range slices.Sorted(maps.Keys(types)) {
		body, err := json.Marshal(told{event, fhir.Number(e.Subject), types[authority], a})
		if err != nil {
			return nil
		}
		all = append(all, service.Notice{
			ID: fmt.Sprintf("cpis/%s/%d", e.Place, n), Authority: authority, Workflow: NoticeWorkflow, ContentType: contentType, Body: body,
		})
	}
	return all
}
