package recordview

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"vertebra/api/web"
)

func TestUnreadReferralsDoNotLookAbsent(t *testing.T) {
	one := pointer{Addresses: []string{referralsPath + "/ServiceRequest/00000000-0000-4000-8000-000000000000"}}
	for _, c := range []struct {
		status, pointers  int
		failed, truncated bool
	}{
		{http.StatusOK, maxReferrals, false, false},
		{http.StatusOK, maxReferrals + 1, false, true},
		{http.StatusNotFound, 1, false, false},
		{http.StatusForbidden, 1, false, true},
		{http.StatusTooManyRequests, 1, true, false},
		{http.StatusServiceUnavailable, 1, true, false},
	} {
		client := web.Client{
			Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(c.status) }),
			Browser: httptest.NewRequest(http.MethodGet, "/", nil),
		}
		p := pointedReferrals(client, panel[pointer]{Items: slices.Repeat([]pointer{one}, c.pointers)}, "9000000009")
		if failed := p.Failed() != nil; failed != c.failed || p.Truncated != c.truncated {
			t.Errorf("%+v: failed = %v, truncated = %v", c, failed, p.Truncated)
		}
	}
}

func TestWorkersSeeEReferrals(t *testing.T) {
	const record = `{"resourceType":"Bundle","entry":[
		{"resource":{"resourceType":"ServiceRequest","id":"pointed"}},
		{"resource":{"resourceType":"ServiceRequest","id":"e","code":{"text":"Dermatology"},"priority":"urgent",
			"identifier":[{"system":"https://fhir.nhs.uk/Id/UBRN","value":"000000070000"}],
			"extension":[{"url":"urn:vertebra:e-referral","valueCode":"DID_NOT_ATTEND"}]}},
		{"resource":{"resourceType":"Appointment","basedOn":[{"reference":"ServiceRequest/pointed"}]}},
		{"resource":{"resourceType":"Appointment","status":"noshow","basedOn":[{"reference":"ServiceRequest/e"}]}}]}`
	both := []referral{
		{"E-referral", "did not attend", "", "Dermatology, urgent, booking reference 000000070000"},
		{Kind: "Booking", Status: "noshow"},
	}
	for _, c := range []struct {
		pointers, status  int
		body              string
		want              []referral
		failed, truncated bool
	}{
		{200, 200, record, both, false, false},
		{403, 200, record, both, false, true},
		{200, 503, "{}", nil, false, true},
		{503, 200, "{}", nil, true, false},
	} {
		client := web.Client{
			Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(c.status)
				_, _ = w.Write([]byte(c.body))
			}),
			Browser: httptest.NewRequest(http.MethodGet, "/", nil),
		}
		p := withEReferrals(client, panel[referral]{Calls: []web.Response{{Status: c.pointers}}}, "9000000009")
		if failed := p.Failed() != nil; failed != c.failed || p.Truncated != c.truncated || !slices.Equal(p.Items, c.want) {
			t.Errorf("%d and %d: %v, failed = %v, truncated = %v", c.pointers, c.status, p.Items, failed, p.Truncated)
		}
	}
}
