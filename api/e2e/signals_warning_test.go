package e2e

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"vertebra/api/services/mailboxes"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

func TestOnlyAnUnknownMailboxCostsASubscriberARoundTrip(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.change(string(mailboxes.RegistrySubject("B86016A")), practiceMailbox("B86016A"))
		handler := s.handler
		for mailbox, unknown := range map[string]bool{"B86016A": false, "B86016B": true} {
			confirmed := false
			onView := func(subject record.Subject, f base.Freshness) {
				if subject == mailboxes.RegistrySubject(mailbox) && f.Level == base.Linearizable {
					confirmed = true
				}
			}
			s.handler = http.HandlerFunc(func(resp http.ResponseWriter, req *http.Request) {
				handler.ServeHTTP(resp, req.WithContext(context.WithValue(req.Context(), onViewKey{}, onView)))
			})
			warning := s.subscribeSignals("app:mns", mailbox)
			if strings.Contains(warning, "unknown-mailbox") != unknown || confirmed != unknown {
				t.Errorf("%s: warning %q, linearizable read %t", mailbox, warning, confirmed)
			}
		}
	})
}
