package e2e

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
)

// A user acts for the organisation of their role, even in operations that read the organisation from a header. An
// application acts only for its permitted organisations, and the audit log attributes its requests to no others.
func TestUserActsForTheRolesOrganisation(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	r.load(t, "testdata/people.ndjson")
	for _, organisation := range []string{"RR801", "Y05868", "RR801.001"} {
		r.grant(t, "app-1", organisation, crisisPlan)
	}
	at := func(id, organisation string) access.UserRole {
		return access.UserRole{ID: id, Organisation: organisation, Code: "S8000:G8000:R8000"}
	}
	user := access.Caller{Mode: access.HealthcareWorker, Application: "app-1", User: "999", RoleIDs: []string{"11"}, UserRoles: []access.UserRole{at("11", "RR801")}}
	r.tokens[access.TokenID("user")] = user
	user.RoleIDs, user.UserRoles = append(user.RoleIDs, "22"), append(user.UserRoles, at("22", "Y05868"))
	r.tokens[access.TokenID("both")] = user
	r.tokens[access.TokenID("app")] = access.Caller{Mode: access.Application, Application: "app-1", Organisation: "SUPPLIER"}
	const subject, children = "?subject:identifier=https://fhir.nhs.uk/Id/nhs-number%7C9000000009", "/cpis/FHIR/R4/CareTeam?patient=9000000009&setting=ED&care=unscheduled"
	const other = `"` + access.OtherOrganisation
	base, search := r.serve(t).URL, consumerPath+"/DocumentReference"+subject
	for _, c := range []struct {
		call, token, headers string
		status               int
		holds, logged        string // logged is the audit entry's role and organisation
	}{
		{"GET " + search, "user", "", 200, "searchset", "11 RR801"},
		{"GET " + search, "user", "RR801", 200, "searchset", "11 RR801"},
		{"GET " + search, "user", "Y05868", 403, other, "11 RR801"},
		{"GET " + search, "user", "RR801 001", 403, other, "11 RR801"}, // another custodian
		{"GET " + search, "both", "Y05868 - 22", 200, "searchset", "22 Y05868"},
		{"GET " + search, "both", "Y05868 - 11", 403, other, "11 RR801"},
		{"GET " + search, "both", "Y05868", 400, "NHSD-Session-URID", " "},
		{"GET " + search, "both", "Y05868 - 33", 400, "NHSD-Session-URID", " "},
		{"GET " + consumerPath + "/DocumentReference/_count" + subject, "user", "Y05868", 403, other, "11 RR801"},
		{"GET " + consumerPath + "/DocumentReference/Y05868-1", "user", "Y05868", 403, other, "11 RR801"},
		{"POST " + consumerPath + "/DocumentReference/_search", "user", "Y05868", 403, other, "11 RR801"},
		{"GET " + producerPath + "/DocumentReference" + subject, "user", "Y05868", 403, other, "11 RR801"},
		{"GET " + producerPath + "/DocumentReference/Y05868-1", "user", "Y05868", 403, other, "11 RR801"},
		{"POST " + producerPath + "/DocumentReference", "user", "Y05868", 403, other, "11 RR801"},
		{"PUT " + producerPath + "/DocumentReference/Y05868-1", "user", "Y05868", 403, other, "11 RR801"},
		{"DELETE " + producerPath + "/DocumentReference/Y05868-1", "user", "Y05868", 403, other, "11 RR801"},
		{"GET " + children, "user", "", 200, "plans", "11 RR801"},
		{"GET " + children, "user", "Y05868", 403, other, "11 RR801"},
		{"GET " + search, "app", "Y05868", 200, "searchset", " Y05868"},
		{"GET " + search, "app", "PRISON", 403, "Your organisation 'PRISON'", " SUPPLIER"},
		{"GET " + search, "app", "", 400, "NHSD-End-User-Organisation-ODS", " SUPPLIER"},
	} {
		method, path, _ := strings.Cut(c.call, " ")
		headers := []string{"Authorization", "Bearer " + c.token, "Content-Type", "application/json"}
		for i, value := range strings.Fields(c.headers) {
			if value != "-" {
				headers = append(headers, []string{"NHSD-End-User-Organisation-ODS", "NHSD-End-User-Organisation", "NHSD-Session-URID"}[i], value)
			}
		}
		status, body := audited(t, method, base+path, headers...)
		written.mu.Lock()
		if e := written.entries; len(e) != 1 || e[0].Role+" "+e[0].Organisation != c.logged {
			t.Errorf("%s %s %q is written down as %+v", c.token, c.call, c.headers, e)
		}
		written.entries = nil
		written.mu.Unlock()
		if status != c.status || !strings.Contains(body, c.holds) {
			t.Errorf("%s %s %q: %d %s", c.token, c.call, c.headers, status, body)
		}
	}
	locator := vertebrav1.NewLocatorClient(r.dial(t))
	for organisation, want := range map[string]codes.Code{"RR801": codes.OK, "Y05868": codes.PermissionDenied} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer user", "nhsd-end-user-organisation-ods", organisation)
		_, err := locator.Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: "9000000009", Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_POINTERS}}})
		if status.Code(err) != want {
			t.Errorf("the locator for %s: %v", organisation, err)
		}
	}
}
