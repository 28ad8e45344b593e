package system

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Once a reload has lowered the threshold, a request is in the log, the command's output and the console.
func TestSlowRequestIsFoundByItsID(t *testing.T) {
	t.Parallel()
	const id = "60e0b220-8136-4ca5-ae46-1d97ef59d068"
	file := filepath.Join(t.TempDir(), "node.yaml")
	setThreshold := func(threshold string) {
		if err := os.WriteFile(file, []byte("node-id: n1\ndc: leeds\nslow-request: "+threshold), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	setThreshold("0s")
	node := startProcess(t, builtBinary(t), "serve", "--config", file, "--data", t.TempDir(), "--shards", "1")
	var shown string
	run := func(wantStatus int, want string, args ...string) {
		t.Helper()
		p := newTestProgram()
		status := p.Run(t.Context(), append([]string{"cluster", "--admin", node.admin}, args...))
		text := p.out.String() + p.err.String()
		shown += text
		if status != wantStatus || !strings.Contains(text, want) {
			t.Errorf("%v: status %d: %s", args, status, text)
		}
	}
	send := func(path, id string) {
		req, _ := http.NewRequest(http.MethodGet, node.base()+"/personal-demographics/FHIR/R4/Patient"+path, nil)
		req.Header.Set("X-Request-ID", id)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
	send("/9434765919", id)
	run(1, "request not found", "slow", id)

	setThreshold("1ns")
	run(0, "slow-request: 0s -> 1ns", "reload")
	send("/9434765919", id)
	awaitLong(t, "the request is logged", func() bool { return strings.Contains(node.log.String(), "request_id="+id) })
	send("?family=Quillby&birthdate=1980-01-01", "9434765919")
	run(0, "demographics/ReadPatient returned 401", "slow", strings.ToUpper(id))
	run(0, `"operation": "SearchPatients"`, "slow", "--json")
	run(2, "must be a UUID", "slow", "9434765919")
	run(2, "between 1 and 500", "slow", "--limit", "0")
	_, page := get(t, "http://"+node.admin+"/console/slow-requests")
	if !strings.Contains(page, id) || !strings.Contains(page, "<dt>unaccounted</dt>") {
		t.Errorf("the console shows %s", page)
	}
	if leak := regexp.MustCompile("9434765919|Quillby|1980-").FindString(shown + page + node.log.String()); leak != "" {
		t.Errorf("%s is shown", leak)
	}
}
