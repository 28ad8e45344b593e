package access_test

import (
	"encoding/json"
	"testing"

	"vertebra/api/framework/access"
)

// Assertions and ID tokens are rejected before their nbf time, allowing for clock skew.
func TestNotBefore(t *testing.T) {
	application, provider := newSigner(t), newProvider(t, access.CIS2)
	for _, test := range []struct {
		nbf  any
		says string
	}{
		{nil, ""}, {0, ""}, {at.Unix(), ""}, {at.Unix() + 10, ""}, {json.Number("1.5"), ""}, {json.Number("-1e999"), ""},
		{at.Unix() + 11, "JWT is not valid yet"}, {json.Number("1e999"), "JWT is not valid yet"},
		{"soon", "must be a number"}, {true, "must be a number"},
	} {
		want := [2]string{"<nil>", "<nil>"}
		if test.says != "" {
			want = [2]string{
				"400 invalid_request: Invalid 'nbf' claim in client_assertion JWT - " + test.says,
				"400 invalid_request: Invalid 'nbf' claim in subject_token JWT - " + test.says,
			}
		}
		_, err := provider.identify(provider.sign(t, header(nil), worker(object{"nbf": test.nbf})))
		got := [2]string{refusal(check(application.client, application.sign(t, header(nil), claims(object{"nbf": test.nbf})))), refusal(err)}
		if got != want {
			t.Errorf("%v: %q, want %q", test.nbf, got, want)
		}
	}
}
