package delivery

import (
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/server/backend"
	"vertebra/api/services/events"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// EventSummary summarises a patient's event for an operator.
type EventSummary struct {
	Type string    `json:"type"`
	Time time.Time `json:"time"`
}

// SubscriptionSummary summarises a subscription for an operator.
type SubscriptionSummary struct {
	ID       string    `json:"id"`
	Owner    string    `json:"owner"`
	Endpoint string    `json:"endpoint"`
	Criteria string    `json:"criteria"`
	Created  time.Time `json:"created"`
	// State is set in the list of subscriptions: active, expired, owner-unknown, unsupported or withheld.
	State string `json:"state,omitempty"`
}

func summarise(s events.Subscription) SubscriptionSummary {
	return SubscriptionSummary{
		ID: s.ID, Owner: s.Owner, Endpoint: s.Endpoint, Criteria: s.Criteria, Created: time.UnixMicro(s.Created).UTC(),
	}
}

// person lists a patient's recent events, newest first, and subscriptions. It lists nothing for a restricted patient,
// because a subscriber may reveal a place of treatment.
func (d *Deliverer) person(ctx context.Context, r Request) (a Response, err error) {
	number, ok := fhir.ParseNumber(r.Number)
	if !ok {
		return a, badOperation("nhsNumber is not an NHS number")
	}
	restricted := false
	err = backend.WithView(ctx, d.Cluster, record.Subject(number), base.Freshness{}, func(v backend.View) (err error) {
		var all []events.Subscription
		all, restricted, err = events.SubscriptionsAbout(v, number)
		a.Subscriptions = nil
		for _, s := range all {
			a.Subscriptions = append(a.Subscriptions, summarise(s))
		}
		return err
	})
	if err != nil {
		return Response{}, err
	}
	if restricted {
		return Response{Note: "nothing is listed of a restricted person, or of a number that was merged"}, nil
	}
	l, err := d.outbox()
	if err != nil {
		return Response{}, err
	}
	recent, err := l.RecentEvents(ctx, record.Subject(number))
	for _, e := range slices.Backward(recent) {
		a.Events = append(a.Events, EventSummary{e.Type, time.UnixMicro(e.Time).UTC()})
	}
	return a, err
}
