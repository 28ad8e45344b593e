package system

import (
	"encoding/base64"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"vertebra/cmd/vertebra/adminapi"
	"vertebra/lab/testenv"
)

// sandboxOnly maps the external cases that cannot pass in strict mode to the reason.
var sandboxOnly = map[string]string{
	"C-134 nrl unparseable connection metadata is 401": "headers that a gateway would set say nothing: it is 401 for want of a token, in the words for that",
}

// TestSharedCasesStrict runs all external cases against a sandbox with strict access. A proxy replaces the sandbox's
// tokens with tokens issued for signed assertions and id_tokens. The data directory is encrypted, and the test checks
// that no file, log line, metric or trace identifies a patient.
func TestSharedCasesStrict(t *testing.T) {
	t.Parallel()
	cases := testenv.External(t, "cases")
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("the runner of the shared cases needs python3")
	}
	binary := builtBinary(t)
	proxy, server := startStrictProxy(t)
	spans, address := startCollector(t)
	data, key := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("1 "+base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	node := startProcess(t, binary, "dev", "--patients", "0", "--access", "strict", "--public-url", server.URL,
		"--data", data, "--encryption-key-file", key, "--otlp", address, "--log-level", "debug")
	proxy.serve(t, node)
	out, _ := exec.Command(python, filepath.Join(cases, "run"), "--base", server.URL,
		filepath.Join(cases, "demographics-and-pointers.json"), filepath.Join(cases, "services.json"),
		filepath.Join(cases, "choice-and-audits.json")).CombinedOutput() // the sandboxOnly cases make it exit with 1
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	failed := map[string]bool{}
	why := ""
	for _, line := range lines {
		if name, ok := strings.CutPrefix(line, "FAIL "); ok {
			name = strings.TrimSpace(name)
			failed[name], why = true, sandboxOnly[name]
			if why == "" {
				t.Error(line)
			}
		} else if strings.HasPrefix(line, "      ") && why == "" {
			t.Log(line)
		}
	}
	for name := range sandboxOnly {
		if !failed[name] {
			t.Errorf("%s holds", name)
		}
	}
	if proxy.exchanged < 2 || proxy.asserted < 5 {
		t.Errorf("%d tokens of users and %d of applications were asked for", proxy.exchanged, proxy.asserted)
	}
	t.Logf("%s; %d tokens of users, %d of applications", lines[len(lines)-1], proxy.exchanged, proxy.asserted)
	checkNoPatientData(t, &proxy.people, node, data, spans)
}

// checkNoPatientData checks that no NHS number, name or postcode appears in the node's log, metrics, traces or files.
func checkNoPatientData(t *testing.T, people *leakDetector, node *process, data string, spans *spanCollector) {
	t.Helper()
	_, metrics := get(t, "http://"+node.admin+"/metrics")
	metrics = sampleFraction.ReplaceAllString(metrics, "")
	_, status := get(t, "http://"+node.admin+adminapi.ClusterPrefix+"status")
	if _, err := node.stop(); err != nil { // flushes spans and memtables
		t.Error(err)
	}
	for where, text := range map[string]string{"metrics": metrics, "status": status, "log": node.log.String(), "traces": spans.String()} {
		if shown := people.in(text); shown != nil || text == "" {
			t.Errorf("of %d bytes the %s shows %q", len(text), where, shown)
		}
	}
	shown, size := people.inFiles(t, data)
	left, _ := people.inFiles(t, node.temp)
	if shown != nil || left != nil || size < 1<<20 {
		t.Errorf("of %d bytes the disk shows %q, and temporary files %q", size, shown, left)
	}
	t.Logf("looked for %d numbers, names and postcodes in %d bytes on disk and %d spans", len(people.texts), size, len(spans.names()))
}
