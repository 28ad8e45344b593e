package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"vertebra/lab/testenv"
)

// TestFHIRClientFromNpm uses demographics and pointers through fhir-kit-client, a library that knows only FHIR.
func TestFHIRClientFromNpm(t *testing.T) {
	t.Parallel()
	folder := filepath.Join("testdata", "fhir-client")
	if _, err := os.Stat(filepath.Join(folder, "node_modules")); err != nil || !testenv.Long() {
		t.Skip("the test needs VERTEBRA_LONG_TESTS=1, and npm ci --prefix lab/system/" + folder)
	}
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	seed := `{"seed":{"patients":[{"resource":{"resourceType":"Patient","id":"` + accessedPerson + `","gender":"female",
		"name":[{"id":"n1","use":"usual","family":"Quillby","given":["Maud"]}],"birthDate":"1980-02-03"}}]}}`
	player := &transcriptPlayer{base: node.base(), seed: []byte(seed)}
	player.play(t, "")
	script := exec.CommandContext(t.Context(), "node", "--test-reporter", "spec", "check.js")
	script.Dir = folder
	script.Env = append(os.Environ(), "SERVER="+player.base, "PATIENT="+accessedPerson, "TOKEN="+player.token(t, "user:clinician"))
	out, err := script.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}
