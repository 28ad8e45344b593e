package system

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

// From format 5 on, a recording has an erased patient and a held one. A read of the held patient is in the audit archive.
const (
	recordedErased = "9991234500"
	recordedHeld   = "9991234519"
	recordedHold   = "Inquest 41"
)

// recordRetention has a released program erase a person, place a hold and move its audit entries to dir/archive.
func recordRetention(t *testing.T, program, dir string, p *process, player *transcriptPlayer) {
	w := &pageWalk{t: t, binary: program, admin: p.admin}
	for _, number := range []string{recordedErased, recordedHeld} {
		patient := `{"resourceType":"Patient","id":"` + number + `","name":[{"use":"usual","family":"Quincey",` +
			`"given":["Ada"]}],"gender":"female","birthDate":"1984-03-02"}`
		w.must("load", cmdtest.WriteFile(t, patient), "--grpc", p.grpc)
		expectRead(t, player, "user:clinician", "/Patient/"+number, "200", "Quincey")
	}
	w.expectFor(recordedHeld, "on the patient: 1", "retention", "hold", recordedHold, "--reason", "Coroner's request")
	code := regexp.MustCompile(`--confirm (\w+)`).FindStringSubmatch(w.expectFor(recordedErased, "--confirm", "erasure", "plan"))
	w.expectFor(recordedErased, "records are deleted", "erasure", "run", "--reason", "Court order", "--confirm", code[1])
	testenv.Eventually(t, "the erasure is complete", func() bool {
		return strings.Contains(w.must("erasure", "list"), "complete")
	})

	archive := filepath.Join(dir, "archive")
	if err := os.Mkdir(archive, 0o700); err != nil {
		t.Fatal(err)
	}
	w.must("audit", "archive", archive, "--after", "1h")
	until := time.Now().Add(5 * time.Minute).Format(time.RFC3339)
	testenv.Eventually(t, "the audit entries have moved", func() bool {
		player.runSteps(t, advanceSteps("PT11M"))
		_, out := w.run("", "audit", "verify", "--cluster", "--until", until)
		return strings.Contains(out, "in the archive") && !strings.Contains(out, "in the shards") &&
			!strings.Contains(out, "not chained yet")
	})
	w.must("audit", "archive", "--off") // the first step of relocating it
}

// checkRetention checks that the results of recordRetention still apply.
func checkRetention(t *testing.T, dir string, player *transcriptPlayer) {
	w := &pageWalk{t: t, binary: builtBinary(t), admin: strings.TrimPrefix(player.admin, "http://")}
	expectRead(t, player, "user:clinician", "/Patient/"+recordedErased, "404", "")
	w.expectFor("", "complete", "erasure", "list")
	for number, released := range map[string]int{recordedErased: 0, recordedHeld: 1} {
		player.runSteps(t, fmt.Sprintf(`> POST //de-id/v1/pseudonymise
> Authorization: as app:deid
> Content-Type: application/json
| {"domain":"dars-0001","type":"nhs-number","values":[%q],"purpose":"research"}
< 200
values.#(%%"*")#|# = %d`, number, released))
	}
	w.expectFor(recordedHeld, `hold "`+recordedHold+`" prevents the erasure`, "erasure", "plan")
	w.must("audit", "archive", filepath.Join(dir, "archive"))
	w.expectFor("", "in the archive", "audit", "verify", "--cluster")
	const accesses = "//access-record/FHIR/R4/AuditEvent?patient=https://fhir.nhs.uk/Id/nhs-number%7C" + recordedHeld
	expectRead(t, player, "patient-access:"+recordedHeld, accesses, "200", "demographics/ReadPatient")
}

// expectFor runs a command with an NHS number as its input. The command must succeed and print want.
func (w *pageWalk) expectFor(number, want string, arguments ...string) string {
	w.t.Helper()
	status, out := w.run(number+"\n", arguments...)
	if status != 0 || !strings.Contains(out, want) {
		w.t.Fatalf("%s: status %d, want %q: %s", arguments, status, want, out)
	}
	return out
}

func expectRead(t *testing.T, player *transcriptPlayer, persona, path, status, text string) {
	t.Helper()
	read := recordedRead{Path: path, Persona: persona, Header: http.Header{"X-Request-Id": {uuid.NewString()}}}
	if got := read.send(t, player, 0); got["status"] != status || !strings.Contains(string(player.body), text) {
		t.Fatalf("GET %s: want %s and %q, got %s: %s", path, status, text, got["status"], player.body)
	}
}

// clockOffset returns how far a sandbox's clock is ahead of the system's.
func clockOffset(t *testing.T, player *transcriptPlayer) time.Duration {
	player.runSteps(t, advanceSteps("PT1S"))
	return time.Until(resultOf(time.Parse(time.RFC3339, gjson.GetBytes(player.body, "now").Str)).must(t))
}
