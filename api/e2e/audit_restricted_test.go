package e2e

import (
	"strings"
	"testing"

	"vertebra/api/framework/access"
)

// A restricted patient's access record lists a pharmacy's accesses without naming it, in any service.
func TestAccessRecordHidesARestrictedPatientsPharmacy(t *testing.T) {
	t.Parallel()
	for code, number := range map[string]string{"U": "9990000034", "R": "9990000042"} {
		w := newDisclosureRig(t, code, number)
		pharmacy := w.callers["worker"]
		pharmacy.Organisation, pharmacy.Application = "VNE51", "pharmacy-system"
		w.tokens[access.TokenID("pharmacy")] = pharmacy
		for _, operation := range []string{"Prescriptions/ReleasePrescriptions", "Demographics/ReadPatient"} {
			if ok, response := w.ask(operation, "pharmacy", "HTTP", w.asking[operation](w)); !ok {
				t.Fatalf("%s: %.300s", operation, response)
			}
		}
		_, list := w.ask("AccessRecord/FindAccesses", "patient", "HTTP", w.asking["AccessRecord/FindAccesses"](w))
		for text, want := range map[string]bool{
			"ReleasePrescriptions": true, "demographics/ReadPatient": true, "A83008": true,
			pharmacy.Organisation: code == "U", pharmacy.Application: code == "U",
		} {
			if strings.Contains(list, text) != want {
				t.Errorf("the access record of %s has %s: %t", code, text, !want)
			}
		}
	}
}
