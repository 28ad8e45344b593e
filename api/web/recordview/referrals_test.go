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
