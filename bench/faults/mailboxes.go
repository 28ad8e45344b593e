package faults

import (
	"context"
	"fmt"
	"net/http"

	"github.com/google/uuid"

	"vertebra/bench/call"
)

// CreateMailbox creates a mailbox.
func (l *Lab) CreateMailbox(ctx context.Context, m call.Mailbox) error {
	return Prepare(ctx, "http://"+l.Nodes[0].Admin+"/admin/v1/mailboxes", http.Header{},
		fmt.Sprintf(`{"mailbox_id":%q,"ods_code":"BENCH","password":%q,"shared_key":%q}`, m.ID, m.Password, m.Key), http.StatusOK)
}

// SubscriberHeaders returns the headers of an application that may subscribe.
func SubscriberHeaders() http.Header {
	return http.Header{"Nhsd-Access-Mode": {"application-restricted"}, "Nhsd-Application-Id": {"bench"},
		"Nhsd-Scopes":                    {"mns:subscribe patient/Subscription.write"},
		"Nhsd-End-User-Organisation-Ods": {"BENCH"}, "X-Correlation-Id": {uuid.NewString()}, "Content-Type": {"application/fhir+json"}}
}

// Subscribe subscribes a mailbox to the events that match criteria.
func (l *Lab) Subscribe(ctx context.Context, m call.Mailbox, criteria string) error {
	return Prepare(ctx, "http://"+l.Nodes[0].HTTP+"/multicast-notification-service/subscriptions", SubscriberHeaders(), fmt.Sprintf(
		`{"resourceType":"Subscription","status":"requested","reason":"","criteria":%q,"channel":{"type":"message","endpoint":"mesh://%s?workflow_id=BENCH","payload":"application/json"}}`,
		criteria, m.ID), http.StatusCreated)
}
