package loadcmd

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"vertebra/cmd/vertebra/cli"
)

func generate(t *testing.T, args string) (output string, status int) {
	var out bytes.Buffer
	p := &cli.Program{Stdout: &out, Stderr: &out, People: cli.SyntheticPatients}
	cmd := GenerateCommand(p)
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	status = p.Execute(t.Context(), cmd, strings.Fields(args))
	return out.String(), status
}

func TestGenerateMatchesRelease(t *testing.T) {
	// The checksums are those of the output of release 0.4, and of 0.10 for vaccinations.
	for args, want := range map[string]string{
		"--patients 2000": "0c1a3ce3a2ea87a5d2ed63d59438bd34fc73a0ae1725863980f821b239c00853",
		"--patients 500 --seed 7 --national-density":  "0cfc185a8f048850ff21d742a1843e97a60f95eb71f910c33e48e75e4bd30457",
		"--patients 200 --benchmark --vaccinations 2": "759e1507c755757f98a27a3c73d2d66fa7de59a1a10d32e7d65a2ed30f5a6691",
	} {
		if out, _ := generate(t, args); fmt.Sprintf("%x", sha256.Sum256([]byte(out))) != want {
			t.Errorf("%s: the output has changed", args)
		}
	}
}

func TestGenerateYearsKeepsThePatients(t *testing.T) {
	const args = "--patients 8 --years 1 --until 2026-04-01"
	plain, _ := generate(t, "--patients 8")
	livedIn, status := generate(t, args)
	if again, _ := generate(t, args); status != 0 || again != livedIn {
		t.Errorf("status %d, or a second run differs", status)
	}
	lines := slices.Collect(strings.Lines(livedIn))
	for patient := range strings.Lines(plain) {
		if !slices.Contains(lines, patient) {
			t.Errorf("a patient is missing: %.60s", patient)
		}
	}
	for _, want := range []string{`"earlier":true`, `"type":"document"`, `"PrescriptionHistory"`, `"AccessHistory"`} {
		if !strings.Contains(livedIn, want) {
			t.Errorf("no line has %s", want)
		}
	}
}

func TestGenerateRejectsInvalidSpans(t *testing.T) {
	for _, args := range []string{
		"--years -1", "--years 31", "--until 2026-04-01", "--years 1 --until April", "--years 30 --until 1999-01-01",
	} {
		if out, status := generate(t, args); status != cli.ExitUsage {
			t.Errorf("%s: status %d: %.100s", args, status, out)
		}
	}
}
