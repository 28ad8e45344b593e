package access_test

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/framework/access"
)

func holding(ids ...string) *access.StatedRoles {
	s := &access.StatedRoles{}
	for _, id := range ids {
		s.Roles = append(s.Roles, access.UserRole{ID: id, Organisation: "A83008", Code: "S8000:G8000:R8000", Activities: []string{"B0420"}})
	}
	return s
}

func TestRefreshedRolesDecided(t *testing.T) {
	session, err := access.Caller{Mode: access.HealthcareWorker, User: "1"}.Refreshed(holding("1"), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name        string
		asked, last *access.StatedRoles
		want        string
		refused     bool
	}{
		{"nothing is known", nil, nil, "1", false},
		{"stated since", nil, holding("2", "3"), "2 3", false},
		{"stated that there are none", nil, holding(), "", false},
		{"asked", holding("4"), nil, "4", false},
		{"asked, and stated before", holding("4"), holding("2"), "4", false},
		{"asked, after none were stated", holding("4"), holding(), "4", false},
		{"asked: none", holding(), holding("2"), "", true},
	} {
		got, err := session.Refreshed(c.asked, c.last)
		var refusal *access.TokenError
		if errors.As(err, &refusal) != c.refused {
			t.Errorf("%s: %v", c.name, err)
		}
		if ids := strings.Join(got.RoleIDs, " "); !c.refused && (ids != c.want || len(got.UserRoles) != len(got.RoleIDs)) {
			t.Errorf("%s: %q, not %q", c.name, ids, c.want)
		}
		if in := got.InRole(""); c.want == "" && !c.refused && (in.HasActivity("B0420") || in.HasActivity()) {
			t.Errorf("%s: a user without roles may", c.name)
		}
	}
	patient := access.Caller{Mode: access.Patient, Patient: "9000000009"}
	if got, err := patient.Refreshed(nil, holding()); err != nil || got.Roleless {
		t.Errorf("a patient has no roles to lose: %+v %v", got, err)
	}
}

// A user with no roles left must not be mistaken for a gateway's caller or an application.
func TestRolelessUserHasNoPermissions(t *testing.T) {
	lost, err := access.Caller{Mode: access.HealthcareWorker, User: "1", Organisation: "RR801", Roles: []string{"R8000"}}.Refreshed(nil, holding())
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"", "11"} {
		c := lost.InRole(id)
		if _, _, ok := c.ActsFor("A83008", ""); ok || !c.Roleless || c.HasActivity("B0420") || c.Organisation != "" || c.Roles != nil {
			t.Errorf("in role %q: %+v", id, c)
		}
	}
	vouched := access.Caller{Mode: access.HealthcareWorker, User: "1", Organisation: "RR801", Roles: []string{"R8000"}}.InRole("11")
	if _, _, ok := vouched.ActsFor("A83008", ""); !ok || vouched.Roleless || !vouched.HasActivity("B0420") || vouched.Organisation != "RR801" {
		t.Errorf("a gateway's: %+v", vouched)
	}
}

func TestStatedRoles(t *testing.T) {
	p := newProvider(t, access.CIS2)
	now := at.Unix()
	for _, c := range []struct {
		name   string
		claims object
		roles  int // -1 means no role list
		issued int64
	}{
		{"a role", worker(object{"iat": now - 5}), 1, now - 5},
		{"without iat", worker(nil), 1, now},
		{"a fraction", worker(object{"iat": float64(now-5) + 0.5}), 1, now - 5},
		{"an iat that is none", worker(object{"iat": "yesterday"}), 1, now},
		{"an iat before time", worker(object{"iat": -1e300}), 1, 0},
		{"an iat after time", worker(object{"iat": 1e300}), 1, now + 10},
		{"no role", worker(object{"iat": now, "nhsid_nrbac_roles": []any{}}), 0, now},
		{"what is no role", worker(object{"iat": now, "nhsid_nrbac_roles": []any{object{"person_roleid": "x"}}}), 0, now},
		{"roles were not asked for", worker(object{"nhsid_nrbac_roles": nil}), -1, 0},
		{"a list that is none", worker(object{"nhsid_nrbac_roles": "R8000"}), -1, 0},
	} {
		i, err := access.ParseIdentity(p.sign(t, header(nil), c.claims), at)
		if err != nil {
			t.Fatal(c.name, err)
		}
		user, stated := i.StatedRoles(p.issuer, at)
		switch {
		case (stated == nil) != (c.roles < 0):
			t.Errorf("%s: %+v", c.name, stated)
		case stated != nil && (user != "555254239107" || len(stated.Roles) != c.roles || stated.Issued != c.issued):
			t.Errorf("%s: %s %+v", c.name, user, stated)
		}
	}
	login := newProvider(t, access.NHSLogin)
	if i, err := access.ParseIdentity(login.sign(t, header(nil), patientClaims(object{"nhsid_nrbac_roles": []any{}})), at); err != nil {
		t.Error(err)
	} else if _, stated := i.StatedRoles(login.issuer, at); stated != nil {
		t.Errorf("of a patient: %+v", stated)
	}
}
