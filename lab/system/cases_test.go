package system

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"vertebra/lab/testenv"
)

// TestSharedCases runs the external black-box cases on one node; .ci/run runs them on three.
func TestSharedCases(t *testing.T) {
	t.Parallel()
	cases := testenv.External(t, "cases")
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("the runner of the shared cases needs python3")
	}
	p := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	args := []string{filepath.Join(cases, "run"), "--base", p.base()}
	for _, name := range []string{
		"demographics-and-pointers", "services", "clients", "clients-2", "clients-3", "clients-4", "clients-5",
		"own-records", "bulk-data", "immunisations", "referrals-and-booking", "deaths-and-data-quality",
		"registration-and-registries", "retrieval-and-directory", "choice-and-audits",
	} {
		args = append(args, filepath.Join(cases, name+".json"))
	}
	out, err := exec.Command(python, args...).CombinedOutput()
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	last := lines[len(lines)-1]
	if err != nil || !strings.HasSuffix(last, " 0 failed") || strings.HasPrefix(last, "0 passed") {
		t.Errorf("%v\n%s", err, out)
	}
	t.Log(last)
	check := exec.Command(python, filepath.Join(cases, "retrieval-check"), "--base", p.base(), "--only", "record")
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
