package access_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"vertebra/api/framework/access"
)

// Attributes reach the caller from the application's registration, or from a gateway header.
func TestAttributes(t *testing.T) {
	reported := access.Attributes{access.SharingConsent}
	client, err := access.Client{APIKey: "a"}.Apply(access.ClientChange{APIKey: "a", Attributes: &reported})
	if err != nil {
		t.Fatal(err)
	}
	if caller := client.Grant(time.Now()); !caller.Attributes.Has(access.SharingConsent) || caller.Attributes.Has(access.ConfidentialRemovals) {
		t.Error(caller.Attributes)
	}
	session, _, err := newSession().Renew(client, access.Refresh{Secret: firstSecret, RequestID: "r", Salt: "s"}, at)
	if err != nil || !slices.Equal(session.Caller.Attributes, reported) {
		t.Error("a user's token that is renewed:", session.Caller.Attributes, err)
	}
	unknown := access.Attributes{"return-everything"}
	if _, err := client.Apply(access.ClientChange{APIKey: "a", Attributes: &unknown}); !errors.Is(err, access.ErrBadClient) {
		t.Error("an attribute that there is not:", err)
	}
	caller, err := access.Gateway{}.Identify(t.Context(), func(name string) (string, bool) {
		value, sent := map[string]string{
			"NHSD-Access-Mode": "application-restricted", "NHSD-Application-ID": "a",
			"Nhse-Pds-Custom-Attributes": "return-empty-address-lines, return-confidential-reason-for-removal",
		}[name]
		return value, sent
	})
	if err != nil || !slices.Equal(caller.Attributes, access.Attributes{access.ConfidentialRemovals}) {
		t.Error("from a gateway:", caller.Attributes, err)
	}
}
