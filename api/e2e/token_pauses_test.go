package e2e

import (
	"testing"

	"vertebra/api/server/apitest"
	"vertebra/api/server/edge"
	"vertebra/cluster/base"
)

// The node's clock stands still in this test, so its caches and replica seem recent, as they do after a pause.
func TestAPausedNodeHonoursNoEndedToken(t *testing.T) {
	t.Parallel()
	const patient = "9990000018"
	for machine, mark := range map[string]base.PauseMark{
		"with an outside clock": {Watched: true},
		"without one":           {Suspected: true},
	} {
		for change, end := range map[string]func(*testing.T, rolesRig) (int, string){
			"session ended": func(t *testing.T, r rolesRig) (int, string) {
				return r.operate(t, "POST", "/admin/v1/sessions/end", map[string]string{"user": "1"})
			},
			"application removed": func(t *testing.T, r rolesRig) (int, string) {
				return r.operate(t, "DELETE", "/admin/v1/applications?apiKey=app-1", nil)
			},
		} {
			t.Run(machine+", "+change, func(t *testing.T) {
				r := newRolesRig(t, func(c *apitest.Cluster) edge.Cluster { return c })
				r.cluster.Mark = mark
				_, refresh := r.signIn(t, "app-1", "1", 0, "11")
				_, _, token := r.refreshed(t, refresh)
				if status, body := r.read(t, token, patient); status != 404 { // the patient does not exist
					t.Fatal(status, body)
				}
				if status, body := end(t, r); status != 200 {
					t.Fatal(status, body)
				}
				r.cluster.Behind, r.cluster.Paused = 1, true
				if status, body := r.read(t, token, patient); status != 401 {
					t.Errorf("a read: %d %s", status, body)
				}
				status, _, body := doURL(t, "PATCH", r.base+"/personal-demographics/FHIR/R4/Patient/"+patient, "{}",
					"Authorization", "Bearer "+token, "If-Match", `W/"1"`, "Content-Type", "application/json-patch+json",
					"X-Request-ID", "60e0b220-8136-4ca5-ae46-1d97ef59d068")
				if status != 401 {
					t.Errorf("a write: %d %s", status, body)
				}
			})
		}
	}
}
