package system

import (
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/lab/testenv"
)

// The folder mixes bundles and NDJSON. It has an invalid Condition, a vaccine of each mapped type and an unmapped one,
// and a second patient with the first one's test number, whose records must not reach the first.
func TestSyntheaFolder(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	for range 2 { // the second load must add nothing
		checkSyntheaLoad(t, filepath.Join("testdata", "synthea"), data,
			map[string]int{"Patient": 1, "Condition": 1, "Encounter": 1, "Immunization": 10, "Observation": 1, "Procedure": 1},
			"Condition 1 2 Encounter 1 0 Immunization 10 2 MedicationRequest 0 1 Observation 1 0 Patient 1 1 Procedure 1 0 skipped",
			"fhir/Condition.ndjson:2:", "CVX code 20")
	}
}

func TestSyntheaSample(t *testing.T) {
	t.Parallel()
	sample := testenv.External(t, "samples", "synthea")
	checkSyntheaLoad(t, filepath.Join(sample, "bundles"), t.TempDir(),
		map[string]int{"Patient": 1, "Encounter": 3, "Immunization": 5, "Observation": 38, "Procedure": 3},
		"Claim 0 3", "Immunization 5 2")
	checkSyntheaLoad(t, filepath.Join(sample, "bulk"), t.TempDir(),
		map[string]int{"Patient": 1, "Condition": 3, "Encounter": 15, "Immunization": 12, "Procedure": 8},
		"Condition 8 0", "Encounter 33 0", "MedicationRequest 0 7", "Patient 2 0", "Procedure 39 0")
}

// checkSyntheaLoad loads a folder, and checks the report and the resources of each type in the first patient's record.
func checkSyntheaLoad(t *testing.T, folder, data string, want map[string]int, reported ...string) {
	t.Helper()
	p := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--data", data, "--load", folder)
	awaitLong(t, "the banner follows the load", func() bool {
		p.checkRunning()
		return strings.Contains(p.out.String(), "/metrics")
	})
	report := strings.Join(strings.Fields(p.out.String()), " ")
	for _, text := range append(reported, "The first patient") {
		if !strings.Contains(report, text) {
			t.Fatalf("the report lacks %q:\n%s", text, p.out.String())
		}
	}
	number := regexp.MustCompile(`has the NHS number (\d+)`).FindStringSubmatch(report)[1]
	token := (&transcriptPlayer{base: p.base()}).token(t, "user:clinician")
	url := p.base() + "/patient-record/FHIR/R4/Patient/" + number + "/$everything"
	req := resultOf(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)).must(t)
	req.Header = http.Header{"Authorization": {"Bearer " + token}, "X-Request-Id": {uuid.NewString()}, "X-Sync-Wait": {"29"}}
	resp := resultOf(plainClient.Do(req)).must(t)
	defer resp.Body.Close()
	got := map[string]int{}
	for _, kind := range gjson.GetBytes(resultOf(io.ReadAll(resp.Body)).must(t), "entry.#.resource.resourceType").Array() {
		got[kind.Str]++
	}
	delete(got, "OperationOutcome")
	if !maps.Equal(got, want) {
		t.Errorf("%s: $everything returned %s with %v, want %v", folder, resp.Status, got, want)
	}
	resultOf(p.stop()).must(t)
}
