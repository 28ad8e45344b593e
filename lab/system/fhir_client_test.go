package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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
	patient := func(number, family, given, security string) string {
		return fmt.Sprintf(`{"resource":{"resourceType":"Patient","id":%q,"gender":"female","birthDate":"1980-02-03",
			"name":[{"id":"n1","use":"usual","family":%q,"given":[%q]}],
			"meta":{"security":[{"system":"http://terminology.hl7.org/CodeSystem/v3-Confidentiality","code":%q}]},
			"address":[{"id":"a1","use":"home","line":["1 Mill Lane"],"postalCode":"LS1 6AE"}]}}`,
			number, family, given, security)
	}
	seed := `{"seed":{"patients":[` + strings.Join([]string{
		patient(accessedPerson, "Quillby", "Maud", "U"), patient("9995000032", "Rider", "Ruth", "R"),
		patient("9995000016", "Twining", "Ada", "U"), patient("9995000024", "Twining", "Bea", "U"),
	}, ",") + `]}}`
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
