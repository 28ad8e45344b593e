package system

import (
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"vertebra/cmd/vertebra/cli"
)

func TestGossipKeyCommandsRotateTheKey(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	runInProcess(t, "certs", "dev", "--out", dir, "--nodes", "n1")
	run := func(want int, args ...string) string {
		t.Helper()
		p := newTestProgram()
		if status := p.Run(t.Context(), append(args, "--certs", dir)); status != want {
			t.Fatalf("%v: status %d, want %d\n%s%s", args, status, want, p.out.String(), p.err.String())
		}
		return p.out.String()
	}
	// list returns the keys' fingerprints, the primary one first.
	list := func() []string {
		return regexp.MustCompile(`\b[0-9a-f]{8,}\b`).FindAllString(run(0, "certs", "gossip-key", "list"), -1)
	}

	run(0, "certs", "gossip-key", "add")
	keys := list()
	if len(keys) != 2 {
		t.Fatalf("the keys are %q", keys)
	}
	old, added := keys[0], keys[1]
	run(cli.ExitFailed, "certs", "gossip-key", "remove", old)
	run(0, "certs", "gossip-key", "use", added)
	run(0, "certs", "gossip-key", "remove", old)
	if keys := list(); !slices.Equal(keys, []string{added}) {
		t.Errorf("the keys are %q, want only %s", keys, added)
	}
}
