package e2e

import (
	"testing"

	"vertebra/api/framework/access"
	"vertebra/api/server/edge"
)

// The audit log records a role only if the user holds it, and records the patient of a rejected request however the
// query was encoded.
func TestClientsCannotForgeAuditEntries(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	r.load(t, "testdata/people.ndjson")
	r.tokens[access.TokenID("system")] = access.Caller{Mode: access.Application, Application: "system"}
	r.tokens[access.TokenID("locum")] = access.Caller{Mode: access.HealthcareWorker, User: "1", RoleIDs: []string{"11", "22"}}
	r.tokens[access.TokenID("nurse")] = access.Caller{Mode: access.HealthcareWorker, User: "2", RoleIDs: []string{"33"}}
	base := r.serve(t).URL + patientPath
	for _, c := range []struct{ path, token, role, wantRole, wantPerson string }{
		{"/9000000009", "system", "555254240100", "", "9000000009"},
		{"/9000000009", "", "555254240100", "555254240100", "9000000009"},
		{"/9000000009", "locum", "22", "22", "9000000009"},
		{"/9000000009", "locum", "", "", "9000000009"}, // the role is ambiguous
		{"/9000000009", "locum", "33", "", "9000000009"},
		{"/9000000009", "nurse", "", "33", "9000000009"},
		{"?identifier=%39000000009", "!", "", "", "9000000009"},
		{"?identifier=%209000000009", "!", "", "", "9000000009"},
	} {
		var header []string
		if c.role != "" {
			header = []string{"NHSD-Session-URID", c.role}
		}
		if c.token != "" {
			header = append(header, "Authorization", "Bearer "+c.token)
		}
		audited(t, "GET", base+c.path, header...)
		written.mu.Lock()
		if e := written.entries; len(e) != 1 || e[0].Role != c.wantRole || len(e[0].Subjects) != 1 || string(e[0].Subjects[0]) != c.wantPerson {
			t.Errorf("%s: %+v", c.path, e)
		}
		written.entries = nil
		written.mu.Unlock()
	}
}
