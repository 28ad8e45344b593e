package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"vertebra/api/services/prescriptions"
	"vertebra/lab/testenv"
)

// The guide's commands and its program, built in a module of its own, dispense a signed prescription on a strict
// cluster. An order that an unknown CA has signed is then reported as failed.
func TestGoClientGuideDispensesASignedPrescription(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	for _, tool := range []string{"bash", "curl", "jq", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("the guide needs", tool)
		}
	}
	const guide = "go-prescriptions.md"
	binary, program, dir := builtBinary(t), buildGuideProgram(t, guideBlocks(t, guide, "go")[0]), t.TempDir()
	shell := func(script string) {
		t.Helper()
		runIn(t, dir, "bash", "-eo", "pipefail", "-c", `vertebra() { "$0" "$@"; }`+"\n"+script, binary)
	}
	scripts, nodes := guideBlocks(t, guide, "sh"), threeNodes(t)
	shell(scripts[0])
	// This replaces scripts[1], whose ports are fixed.
	serveThree(t, binary, nodes, "--access", "strict", "--certs", filepath.Join(dir, "certs"),
		"--prescribers-ca", filepath.Join(dir, "prescribers-ca.pem"))
	addresses := strings.NewReplacer("127.0.0.1:7071", nodes[0].admin, "127.0.0.1:8081", nodes[0].http)
	for _, script := range scripts[2:] {
		shell(addresses.Replace(script))
	}
	expect := func(want string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, "https://"+nodes[0].http, "https://"+nodes[1].http)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
			t.Fatalf("got %q, %v; want %q", out, err, want)
		}
	}
	expect(guideBlocks(t, guide, "text")[0])

	const key = "000001-A83008-00001"
	id, file := key+string(prescriptions.CheckCharacter(key)), filepath.Join(dir, "order.json")
	order := string(resultOf(os.ReadFile(file)).must(t))
	order = strings.NewReplacer("24F5DA-A83008-7EFE6Z", id, "11111111-", "22222222-").Replace(order)
	if err := os.WriteFile(file, []byte(order), 0o600); err != nil {
		t.Fatal(err)
	}
	shell("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=Other -keyout prescriber.key -out prescriber.pem")
	expect(id + " has an invalid signature\n")
}
