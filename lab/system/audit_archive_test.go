package system

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/cmd/vertebra/cli"
	"vertebra/lab/testenv"
)

// An operator moves a month-old entry to an archive, finds it there, and is told when the archive or an object is gone.
func TestAuditArchiveCommands(t *testing.T) {
	t.Parallel()
	archive, scratch := t.TempDir(), t.TempDir()
	running := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--data", t.TempDir())
	send := func(method, path, token, body string) (int, string) {
		req, _ := http.NewRequestWithContext(t.Context(), method, running.base()+path, strings.NewReader(body))
		req.Header.Set("Authorization", "Bearer "+token)
		req.Header.Set("X-Request-ID", "60e0b220-8136-4ca5-ae46-1d97ef59d068")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body) // the callers check the text
		return resp.StatusCode, string(text)
	}
	token := func(persona string) string {
		_, resp := send("POST", "/sandbox/v1/token", "", `{"persona":"`+persona+`"}`)
		return gjson.Get(resp, "access_token").String()
	}
	run := func(arguments ...string) (int, string) {
		p := newTestProgram("VERTEBRA_ADMIN=" + running.admin)
		return p.Run(t.Context(), arguments), p.out.String() + p.err.String()
	}
	expect := func(status int, text string, arguments ...string) {
		t.Helper()
		if got, out := run(arguments...); got != status || !strings.Contains(out, text) {
			t.Fatalf("%s: status %d, want %d and %q: %s", arguments, got, status, text, out)
		}
	}
	const patient = "/personal-demographics/FHIR/R4/Patient/9000000009"
	accessRecord := func() (int, string) {
		return send("GET", "/access-record/FHIR/R4/AuditEvent?patient=https://fhir.nhs.uk/Id/nhs-number%7C9000000009",
			token("patient-access:9000000009"), "")
	}
	served, _ := send("GET", patient, token("user:clinician"), "")
	testenv.Eventually(t, "the read is shipped", func() bool {
		_, resp := accessRecord()
		return strings.Contains(resp, "demographics/ReadPatient")
	})

	read := time.Now().Add(time.Hour) // a bound for the time of that entry

	verify := []string{"audit", "verify", "--cluster", "--witness", filepath.Join(scratch, "witness")}
	expect(0, "are not chained yet", verify...)
	expect(0, "stay in the shards", "audit", "archive")
	expect(cli.ExitUsage, "does not exist", "audit", "archive", filepath.Join(archive, "unmounted"))
	expect(0, "older than 24h0m0s move to "+archive, "audit", "archive", archive, "--after", "24h")
	send("POST", "/sandbox/v1/clock", "", `{"advance":"P30D"}`)
	testenv.Eventually(t, "the entries have moved", func() bool {
		send("POST", "/sandbox/v1/clock", "", `{"advance":"PT11M"}`)
		_, out := run("audit", "verify", "--cluster", "--until", read.Format(time.RFC3339))
		return strings.Contains(out, "in the archive") && !strings.Contains(out, "in the shards") &&
			!strings.Contains(out, "not chained yet")
	})
	if status, resp := accessRecord(); status != http.StatusOK || !strings.Contains(resp, "demographics/ReadPatient") {
		t.Fatalf("from the archive: %d %s", status, resp)
	}
	expect(0, ": 0 findings", verify...)
	expect(cli.ExitFindings, "signed with another key", "audit", "verify", "--cluster", "--key", strings.Repeat("0", 64))

	rename := func(from, to string) {
		if err := os.Rename(filepath.Join(from, "audit"), filepath.Join(to, "audit")); err != nil {
			t.Fatal(err)
		}
	}
	rename(archive, scratch)
	if status, resp := accessRecord(); status != http.StatusServiceUnavailable || !strings.Contains(resp, "archive") {
		t.Errorf("without the archive: %d %s", status, resp)
	}
	if status, resp := send("GET", patient, token("user:clinician"), ""); status != served {
		t.Errorf("a read without the archive: %d %s", status, resp)
	}
	expect(1, "is unavailable", verify...)
	testenv.Eventually(t, "the status warns", func() bool {
		_, out := run("cluster", "status")
		return strings.Contains(out, "cannot read the audit archive")
	})
	rename(scratch, archive)
	objects, _ := filepath.Glob(filepath.Join(archive, "audit/*/*/*/0*"))
	for _, object := range objects {
		if err := os.Remove(object); err != nil {
			t.Fatal(err)
		}
	}
	expect(cli.ExitFindings, "was removed or changed", verify...)
}
