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
// node. An order that a revoked card has signed is then reported as failed.
func TestGoClientGuideDispensesASignedPrescription(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	const guide = "go-prescriptions.md"
	g := newGuideTrial(t)
	program, dir, node := buildGuideProgram(t, guideBlocks(t, guide, "go")[0]), g.dir, g.serveStrict()
	expect := func(want string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, "https://"+node.http)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
			t.Fatalf("got %q, %v; want %q", out, err, want)
		}
	}
	expect(guideBlocks(t, guide, "text")[0])

	const key = "000001-A83008-00001"
	id, file := key+string(prescriptions.CheckCharacter(key)), filepath.Join(dir, "order.json")
	order := string(resultOf(os.ReadFile(file)).must(t))
	order = strings.NewReplacer("0D5E7A-A83008-000018", id, "0d5e7a10-", "22222222-").Replace(order)
	if err := os.WriteFile(file, []byte(order), 0o600); err != nil {
		t.Fatal(err)
	}
	g.run(node, "vertebra certs revoke prescriber --prescribers --certs certs")
	expect(id + " has an invalid signature\n")
}
