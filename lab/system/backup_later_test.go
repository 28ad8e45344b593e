package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"vertebra/lab/testenv"
)

// After a backup, a patient is restricted and opts out, and applications lose some rights and gain others. A restore
// keeps the restrictions and revocations unless it is exact, and never keeps the grants.
func TestRestoreKeepsLaterProtections(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	dir := t.TempDir()
	folder, w := filepath.Join(dir, "backups"), &pageWalk{t: t, binary: builtBinary(t)}
	var node *process
	var player *transcriptPlayer
	start := func(data string) {
		node = startProcess(t, w.binary, "dev", "--patients", "0", "--shards", "2", "--data", filepath.Join(dir, data))
		w.admin, player = node.admin, &transcriptPlayer{base: node.base(), names: map[string]string{}}
	}
	change := func(person, password string, commands ...string) (backup string) {
		if err := os.WriteFile(filepath.Join(dir, "person"), []byte(person), 0o600); err != nil {
			t.Fatal(err)
		}
		w.must("load", filepath.Join(dir, "person"), "--grpc", node.grpc)
		add := strings.Fields("mailbox add BOX1 --ods A83008 --secrets -")
		if status, out := w.run(password+"\nTestKey\n", add...); status != 0 {
			t.Fatal(out)
		}
		for _, command := range commands {
			w.must(strings.Fields("access " + command)...)
		}
		return regexp.MustCompile(`backup (\S+) of`).FindStringSubmatch(w.must("backup", "create", folder))[1]
	}
	const consent = "//national-data-opt-out/STU3/Consent"
	const patient, types = "https://demographics.spineservices.nhs.uk/STU3/Patient/9990000042", " --type http://snomed.info/sct|"

	start("live")
	before := change(strings.Replace(restrictedPerson, `"code":"R"`, `"code":"U"`, 1), "password",
		"app gone", "app narrowed --scope eps:dispensing --scope eps:prescribing", "permission narrowed A83008"+types+"736253002"+types+"736373009",
		"org add RR8 --asid 200000000901 --asid 200000000902")
	player.runSteps(t, "> POST "+consent+"\n> Authorization: as user:ndop\n> Content-Type: application/fhir+json\n"+
		`| {"resourceType":"Consent","extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1","valueCodeableConcept":`+
		`{"coding":[{"system":"https://fhir.nhs.uk/STU3/CodeSystem/NDOP-OptOutSource-1","code":"OP"}]}}],"status":"active","patient":{"reference":"`+patient+`"},`+
		`"dateTime":"2017-12-14T11:15:33+00:00","consentingParty":[{"reference":"`+patient+`"}],"organization":[{"reference":"https://directory.spineservices.nhs.uk/STU3/Organization/X26"}],`+
		`"policy":[{"authority":"https://www.gov.uk/","uri":"https://www.gov.uk/x"}],"purpose":[{"system":"https://snomed.info/sct","code":"370856009"}]}`+"\n< 201\n$ id id")
	id := player.names["id"]
	w.must("cluster", "split", "1", "--wait") // so that the later shards have different boundaries
	change(strings.Replace(restrictedPerson, "Quincey", "Mistake", 1), "another",
		"remove gone", "app newcomer", "app narrowed --scope eps:dispensing --scope vertebra:load", "permission narrowed A83008"+types+"736253002",
		"org add RR8 --asid 200000000901")
	node.Kill()

	for _, c := range []struct {
		flag, security            string
		optOuts, mailbox          int
		registered, notRegistered []string
	}{
		{"--exactly", "U", 0, 200, []string{"gone", "eps:prescribing", "736373009", "200000000902"}, []string{"newcomer", "vertebra:load"}},
		{"--exactly=false", "R", 1, 403, []string{"eps:dispensing", "736253002", "200000000901"}, []string{"gone", "eps:prescribing", "736373009", "200000000902", "newcomer", "vertebra:load"}},
	} {
		output := w.must("backup", "restore", folder, "--backup", before, "--data", filepath.Join(dir, c.flag), "--node-id", "n1", "--dc", "dc1", c.flag)
		if reported := regexp.MustCompile(`(?s)people +1 +restrictions[a-z, ]*: 1\n.*opt-outs: 1\n.*applications +3 +keys and rights taken away: 2\n`).MatchString(output); reported != (c.optOuts == 1) || strings.Contains(output, "9990000042") {
			t.Errorf("%s says\n%s", c.flag, output)
		}
		if strings.Contains(output, "does not apply the erasures of a successor") != (c.flag == "--exactly") {
			t.Errorf("%s says\n%s", c.flag, output)
		}
		start(c.flag)
		player.runSteps(t, fmt.Sprintf("> GET /Patient/9990000042\n< 200\nmeta.security.0.code = %q\nname.0.family = \"Quincey\"\n"+
			"> GET %s?_id=%s\n> Authorization: as user:ndop\n< 200\ntotal = %d\n"+
			"> GET //messageexchange/BOX1/inbox\n> Authorization: mailbox BOX1\n< %d\n", c.security, consent, id, c.optOuts, c.mailbox))
		registered := w.must("access", "list") + w.must("access", "show", "narrowed") + w.must("access", "org", "show", "RR8")
		for i, text := range append(c.registered, c.notRegistered...) {
			if strings.Contains(registered, text) != (i < len(c.registered)) {
				t.Errorf("%s: %q in\n%s", c.flag, text, registered)
			}
		}
		if _, err := node.stop(); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command(w.binary, "check", "--data", filepath.Join(dir, c.flag)).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", c.flag, err, out)
		}
	}
}
