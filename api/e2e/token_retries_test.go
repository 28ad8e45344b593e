package e2e

import (
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
)

func TestAttemptsWithOneRequestIDAreOneRefresh(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.CIS2)
	signIn := func() string {
		_, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", r.worker(p.issuer, "1"))})
		return gjson.Get(body, "refresh_token").Str
	}
	// refresh returns the next refresh token. The count "" stands for a rejection.
	refresh := func(token, requestID, wantCount string) string {
		t.Helper()
		form := map[string]string{"grant_type": "refresh_token", "refresh_token": token}
		status, body := r.exchangeWithID(t, requestID, form)
		if gjson.Get(body, "refresh_count").Str != wantCount || (status == 401) != (wantCount == "") {
			t.Fatalf("got %d %s, want the count %q", status, body, wantCount)
		}
		if status == 200 {
			if status, body := r.read(t, gjson.Get(body, "access_token").Str, self); status != 404 {
				t.Fatalf("with the access token: %d %s", status, body)
			}
		}
		return gjson.Get(body, "refresh_token").Str
	}

	first := signIn()
	second := refresh(first, "a", "1")
	r.cluster.Time = r.cluster.Time.Add(time.Hour) // the first attempt's access token has expired
	if again := refresh(first, "A", "1"); again != second {
		t.Error("two attempts got different refresh tokens")
	}
	third := refresh(second, "b", "2")
	refresh(first, "a", "") // a late attempt leaves the session alone
	fourth := refresh(third, "c", "3")
	refresh(third, "stolen", "")
	refresh(fourth, "d", "")

	first = signIn()
	second = refresh(first, "", "1")
	refresh(first, "", "") // requests without an ID are never the same
	refresh(second, "e", "")

	first = signIn()
	refresh(first, "f", "1")
	status, body := r.operate(t, "POST", "/admin/v1/sessions/end", map[string]string{"user": "555254239107"})
	if status != 200 {
		t.Fatal(status, body)
	}
	refresh(first, "f", "")
}
