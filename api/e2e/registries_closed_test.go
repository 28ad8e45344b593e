package e2e

import (
	"testing"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
)

// listOrganisation puts an organisation and its successors into the directory.
func listOrganisation(t testing.TB, store service.Store, code string, closed bool, successors ...string) {
	t.Helper()
	o := directory.Organisation{Details: directory.Details{Code: code, PrimaryRole: "RO177", MarkedInactive: closed}}
	for _, successor := range successors {
		o.Successions = append(o.Successions, directory.Succession{Old: code, New: successor})
	}
	key := directory.OrganisationKey(code)
	if err := store.Update(t.Context(), key.Subject, func(tx *txn.Tx) error {
		txn.Table[directory.Organisation]{ID: key.Table}.Put(tx, key, o)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

func (s registryRig) resultsOfClosedRequesters() {
	store := s.env().Store
	listOrganisation(s.t, store, "B00000", true, "RR8")
	for i, c := range []struct {
		requester  string
		closed     bool
		successors []string
		status     int
	}{
		{"B00001", true, []string{"RR8"}, 200}, {"B00002", true, []string{"B00000"}, 200},
		{"B00003", false, []string{"RR8"}, 403}, {"B00004", true, []string{"RR8", "RX1"}, 403},
		{"B00005", true, []string{"RX1"}, 403}, {"B00006", true, nil, 403},
	} {
		listOrganisation(s.t, store, c.requester, c.closed, c.successors...)
		body := labDocument(citizenNumber(1), nth(i), "entry.3.resource.identifier.0.value", `"`+c.requester+`"`)
		id := s.expect(s.ask("app:lab", "POST", labPath, body), 200).Get("id").Str
		s.expect(s.ask("app:lab", "GET", resultPath+id, ""), c.status) // the application's organisation is RR8
	}
	s.get("app:lab", reportsPath+ofPatient+citizenNumber(1), "total", "2")
}

func TestAClosedOrganisationGetsNoNewReferrals(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	id, slot := r.send(referralMessage(self)).is(200).get(msgFocus+"id"), r.offer()
	var env *service.Env
	r.edge.Mount(func(e *service.Env) service.Module { env = e; return service.Module{} })
	listOrganisation(t, env.Store, "X26", true, "RR8")
	r.send(referralMessage(someone)).is(422, "issue.0.code", "not-supported")
	r.as("X27", centre, "POST", "/Appointment", appointmentBody(self, slot)).is(422)
	r.send(referralMessage(self, updating(id, "revoked")...)).is(200)
}
