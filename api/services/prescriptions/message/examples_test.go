package message

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/lab/testenv"
)

// refusedExamples holds the expected errors of the invalid examples.
var refusedExamples = map[string]string{
	"errors/1-Process-Request-Send-400_INVALID_CHECKSUM.json":  "prescriptionID has invalid checksum",
	"errors/3-Process-Request-Dispense-400_Invalid_Value.json": "Expected all MedicationDispenses to have the same value for MedicationDispense.extension:prescriptionNonDispensingReason",

	"spec/errors/example-b-spine-error-patient-deceased/SendRequest-FhirMessageSigned.json": "MedicationRequest.substitution is missing",
}

// Every request among the national examples must parse.
func TestTheExamplesAreRead(t *testing.T) {
	read := 0
	for name, body := range exampleFiles(t) {
		root, err := fhir.ParseJSON(body)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		known, err := readExample(root, body)
		if !known {
			continue
		}
		read++
		got := ""
		if err != nil {
			got = err.Error() + " " + diagnostics(err)
		}
		if want := refusedExamples[name]; !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	if read < 20 {
		t.Errorf("only %d requests were found", read)
	}
}

func exampleFiles(t *testing.T) map[string][]byte {
	t.Helper()
	examples := testenv.External(t, "examples", "services", "eps")
	files := map[string][]byte{}
	err := filepath.WalkDir(examples, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		body, err := os.ReadFile(path)
		name, _ := filepath.Rel(examples, path)
		files[filepath.ToSlash(name)] = body
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func diagnostics(err error) string {
	if issue, ok := err.(*fhir.Issue); ok {
		return issue.Diagnostics + issue.Coding.Display
	}
	return err.Error()
}

// readExample parses a request according to its type. It reports false for a response.
func readExample(root *fhir.Value, body []byte) (known bool, err error) {
	switch kind(root) {
	case "Claim":
		_, err = ParseClaim(body)
		return true, err
	case "Task":
		_, _, err = ParseTask(body)
		return true, err
	case "Parameters":
		p, err := ReadRelease(body)
		if err != nil || p.parameter("owner") == nil {
			return false, nil
		}
		_, err = ParseRelease(p, true)
		return true, err
	case "Bundle":
	default:
		return false, nil
	}
	if root.Get("type").Str() == "transaction" {
		_, err = ParseUpdates(body)
		return true, err
	}
	b, err := ReadBundle(body)
	if err != nil {
		return false, nil
	}
	switch b.Event {
	case OrderEvent:
		if b.resource("Provenance") == nil {
			return false, nil // a request to $prepare
		}
		_, err = ParseOrder(b, Signatures{}, time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC))
	case UpdateEvent:
		_, err = ParseCancel(b)
	case DispenseEvent:
		_, err = ParseDispense(b)
	default:
		return false, nil
	}
	return true, err
}
