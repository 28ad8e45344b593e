package access_test

import (
	"encoding/json"
	"strings"
	"testing"

	"vertebra/api/framework/access"
)

// verify is an access.ActorFunc for the provider's tokens.
func (p provider) verify(text string) (access.Identity, access.Issuer, error) {
	i, err := access.ParseIdentity(text, at)
	if err == nil {
		err = i.Verify(p.issuer, i.Issuer == p.issuer.Issuer, p.app)
	}
	return i, p.issuer, err
}

// A token with an act claim yields a proxy or an error, and never the patient.
func TestCompositeTokens(t *testing.T) {
	p := newProvider(t, access.NHSLogin)
	inner := func(more object) string {
		return p.sign(t, header(nil), with(patientClaims(object{"nhs_number": "9000000017"}), more))
	}
	signIn := func(act any) (access.Caller, error) {
		return p.identify(p.sign(t, header(nil), patientClaims(object{"act": act})))
	}
	valid, other := inner(nil), inner(object{"nhs_number": "9000000025"})
	if c, err := signIn(object{"sub": valid}); err != nil || c.Patient != "9000000009" || c.Proxy != "9000000017" {
		t.Errorf("a valid token yields %+v, %v", c, err)
	}
	if c, err := signIn(object{"sub": inner(object{"vot": "P9.Cp"})}); err != nil || c.IdentityVerified() {
		t.Errorf("a proxy with one factor yields %+v, %v", c, err)
	}
	altered := other[:strings.LastIndexByte(other, '.')] + valid[strings.LastIndexByte(valid, '.'):]
	for i, c := range []struct {
		act  any
		want string
	}{
		{json.RawMessage("null"), "Malformed JWT in act.sub"},
		{valid, "Malformed JWT in act.sub"},
		{object{}, "Malformed JWT in act.sub"},
		{object{"sub": altered}, "Malformed JWT in act.sub"},
		{object{"sub": inner(object{"nhs_number": nil})}, "Missing 'nhs_number' claim in act.sub JWT"},
		{object{"sub": inner(object{"nhs_number": "9000000009"})}, "Invalid 'nhs_number' claim in act.sub JWT"},
		{object{"sub": inner(object{"exp": at.Unix()})}, "Invalid 'exp' claim in act.sub JWT"},
		{object{"sub": inner(object{"iss": "other"})}, "Missing or non-matching 'iss' claim in act.sub JWT"},
		{object{"sub": inner(object{"identity_proofing_level": "P5"})}, "Invalid 'identity_proofing_level' claim in act.sub"},
		{object{"sub": inner(object{"act": object{"sub": other}})}, "Invalid 'act' claim in act.sub JWT"},
	} {
		if caller, err := signIn(c.act); caller.Mode != "" || !strings.HasPrefix(refusal(err), "400 invalid_request: "+c.want) {
			t.Errorf("case %d: got %+v, %s; want %s", i, caller, refusal(err), c.want)
		}
	}
}

func TestGatewayNamesProxy(t *testing.T) {
	const absent = "absent"
	for _, c := range []struct {
		mode, actor string
		valid       bool
	}{
		{"patient-access", "9000000017", true},
		{"proxy-access", "9000000017", true},
		{"patient-access", "", false},
		{"proxy-access", absent, false},
		{"user-restricted", "9000000017", false},
	} {
		sent := map[string]string{"NHSD-Access-Mode": c.mode, "NHSD-Application-ID": "app", "NHSD-NHS-Number": "9000000009"}
		if c.actor != absent {
			sent["NHSD-Actor-NHS-Number"] = c.actor
		}
		caller, err := access.Gateway{}.Identify(t.Context(), func(name string) (string, bool) {
			value, ok := sent[name]
			return value, ok
		})
		if (err == nil) != c.valid || c.valid && (caller.Mode != access.Patient || caller.Proxy != c.actor) {
			t.Errorf("%+v: got %+v, %v", c, caller, err)
		}
	}
}
