package system

import (
	"strings"
	"testing"

	"vertebra/cmd/vertebra/node"
)

// Without --yes the command changes nothing. With it, the recovered directory has every patient.
func TestRecoverCommand(t *testing.T) {
	t.Parallel()
	binary, data := builtBinary(t), t.TempDir()
	running := startProcess(t, binary, "dev", "--patients", "20", "--data", data)
	if _, err := running.stop(); err != nil {
		t.Fatal(err)
	}
	try := func(flags ...string) (status int, out string) {
		p := newTestProgram()
		p.Check = node.CheckData
		status = p.Run(t.Context(), append(flags, "--data", data))
		return status, p.out.String() + p.err.String()
	}
	status, first := try("recover")
	if status != 0 || !strings.Contains(first, "Nothing was changed") || strings.Count(first, "UTC") < 2 {
		t.Fatalf("%d %s", status, first)
	}
	if _, again := try("recover"); again != first {
		t.Errorf("after %s\nthe folder has\n%s", first, again)
	}
	if status, out := try("recover", "--yes"); status != 0 || !strings.Contains(out, "is the whole cluster now") {
		t.Errorf("%d %s", status, out)
	}
	if status, out := try("check"); status != 0 || !strings.Contains(out, "20 indexed documents: 0 findings") {
		t.Errorf("%d %s", status, out)
	}
}
