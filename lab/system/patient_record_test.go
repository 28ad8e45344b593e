package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/lab/testenv"
)

// fillWholeRecord starts a sandbox, and plays the first case of the service's transcript. Its patient is accessedPerson.
func fillWholeRecord(t *testing.T) *transcriptPlayer {
	t.Helper()
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join("testdata", "cases", name))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	player := &transcriptPlayer{base: node.base(), seed: read("seed.json")}
	_, steps, _ := strings.Cut(strings.Split(string(read("patient-record.txt")), "\n== ")[1], "\n")
	player.play(t, steps)
	return player
}

// TestRecordsWithNpmLibraries checks the whole record and the summary with a FHIR validator, and a certificate with a
// JOSE library.
func TestRecordsWithNpmLibraries(t *testing.T) {
	t.Parallel()
	folder := filepath.Join("testdata", "records")
	if _, err := os.Stat(filepath.Join(folder, "node_modules")); err != nil || !testenv.Long() {
		t.Skip("the test needs VERTEBRA_LONG_TESTS=1, and npm ci --prefix cmd/vertebra/" + folder)
	}
	player := fillWholeRecord(t)
	script := exec.CommandContext(t.Context(), "node", "--test-reporter", "spec", "check.js")
	script.Dir = folder
	script.Env = append(os.Environ(), "SERVICE="+player.base+"/patient-record/FHIR/R4", "PATIENT="+accessedPerson,
		"TOKEN="+player.token(t, "patient-access:"+accessedPerson))
	out, err := script.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

func TestDocumentsInTheRecordView(t *testing.T) {
	t.Parallel()
	player := fillWholeRecord(t)
	reload := func(security string) {
		player.runSteps(t, `> POST //sandbox/v1/seed
| {"seed":{"patients":[{"resource":{"resourceType":"Patient","id":"`+accessedPerson+`","meta":{"security":[{"code":"`+security+`"}]},
| "name":[{"use":"usual","family":"Quillby"}],"birthDate":"`+time.Now().AddDate(-1, 0, 0).Format(time.DateOnly)+`"}}]}}
< 200
`)
	}
	reload("U")
	player.runSteps(t, `> POST //summary-care-record/FHIR/R4/$setPermission
> Authorization: as user:clinician
> Content-Type: application/fhir+json
> NHSD-Session-URID: 555254240100
| {"resourceType":"Parameters","parameter":[{"name":"setPermissions","part":[{"name":"nhsNumber","valueString":"`+accessedPerson+`"},
| {"name":"permissionCode","valueCoding":{"system":"https://fhir.nhs.uk/CodeSystem/SCR-ACSPermission","code":"Ask"}}]}]}
< 201
`)
	v := newVisitor(t, player.base).open("/records/", "q", accessedPerson)
	v.sees(200, "Newborn screening", "Left ear: clear response", "Show certificates", "!Download the International")
	v.open("?get=certificates").sees(200, "QUILLBY", "Given 04-Nov-2025", "lot 4120Z001")
	if codes := v.all(`<path stroke="#000" d="(M4 4.5h7)`); len(codes) != 1 {
		t.Errorf("%d QR codes, want 1", len(codes))
	}
	v.open("?get=wallet").sees(200, `{"verifiableCredential":["`)
	v.open("?get=summary").sees(403, "Ask first")
	v.open(v.url.Path, "ground", "agreed").sees(200, "Download the International")
	v.open("?get=summary").sees(200, "60591-5", "kiwi")
	reload("R")
	v.open("?get=summary").sees(403, "restricted")
	v.open(v.url.Path).sees(200, "!Newborn screening")
}
