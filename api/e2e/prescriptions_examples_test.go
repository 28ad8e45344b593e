package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/lab/testenv"
)

// The published example messages for one prescription are accepted in sequence, and reach the documented states.
func TestPrescriptionExamples(t *testing.T) {
	t.Parallel()
	folder := testenv.External(t, "examples", "services", "eps", "spec")
	type sent struct{ persona, path, file, status string }
	order := sent{"user:prescriber", "/$process-message", "prescribing/prescription-order/repeat-primary-example-req.json", "0001"}
	release := sent{"user:dispenser", "/Task/$release", "dispensing/release/acute-primary-example-req.json", "0002"}
	notice := func(n, status string) sent {
		return sent{"user:dispenser", "/$process-message", "dispensing/dispense-notification/acute-primary-example-" + n + "-req.json", status}
	}
	for name, messages := range map[string][]sent{
		"dispensed in parts and claimed": {
			order, release, notice("01", "0003"), notice("02", "0003"), notice("03", "0006"),
			{"user:dispenser", "/Claim", "dispensing/claim/acute-primary-example-req.json", "0008"},
		},
		"returned": {order, release, {"user:dispenser", "/Task", "dispensing/return/acute-primary-example-req.json", "0001"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, ask := prescriptionRig(t)
			for _, m := range messages {
				raw, err := os.ReadFile(filepath.Join(folder, m.file))
				if err != nil {
					t.Fatal(err)
				}
				body := string(raw)
				if gjson.Get(body, "resourceType").String() == "Bundle" { // the example notifications share one ID
					if body, err = sjson.Set(body, "identifier.value", uuid.NewString()); err != nil {
						t.Fatal(err)
					}
				}
				if status, _, resp := ask(m.persona, http.MethodPost, prescriptionBase+m.path, body); status != http.StatusOK {
					t.Fatalf("%s: %d %.300s", m.file, status, resp)
				}
				_, _, resp := ask("user:dispenser", http.MethodGet, prescriptionBase+"/Task?identifier=24F5DA-A83008-7EFE6Z", "")
				if got := gjson.Get(resp, "entry.0.resource.businessStatus.coding.0.code").String(); got != m.status {
					t.Errorf("after %s it is %q, want %s", m.file, got, m.status)
				}
			}
		})
	}
}
