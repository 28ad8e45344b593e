package e2e

import (
	"net/http"
	"strings"
	"testing"

	"vertebra/api/server/edge"
)

// Like a search, a create discloses patients with the same name, birth date and postcode, so it is audited as an access
// to them.
func TestCreateAuditsMatchedPatients(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	base := r.serve(t).URL
	for i, number := range []string{"9990000034", "9990000042"} { // SINGLE_MATCH, then MULTIPLE_MATCHES
		r.put(t, patientWithLocation(number, "U", "Zettler"))
		written.take()
		_, _, resp := doURL(t, http.MethodPost, base+pds+"/Patient", createPatientBody("Zettler", "LS1 6AE"), "Content-Type", "application/json")
		if got := written.take(); len(got) != 1 || !strings.Contains(got[0], number) || strings.Count(got[0], "99900000") != i+1 {
			t.Errorf("%q with %s: %s", got, number, resp)
		}
	}
}
