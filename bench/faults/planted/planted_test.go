package planted

import (
	"encoding/json"
	"flag"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"vertebra/bench/faults"
)

var look = flag.Bool("planted", false, "build each planted bug and have it found; takes minutes")

// root is the repository's folder, seen from this one.
const root = "../../.."

// attempts is how many seeds a mix may take to find a bug.
const attempts = 4

// Every edit must match its file exactly once and leave valid Go. Otherwise it would silently test nothing.
func TestPlantsFit(t *testing.T) {
	for _, p := range plants() {
		t.Run(p.name, func(t *testing.T) {
			for file, text := range mutate(t, append(p.edits, p.slow...)) {
				if _, err := parser.ParseFile(token.NewFileSet(), file, text, 0); err != nil {
					t.Error(err)
				}
			}
			if p.mix != "" && p.test != "" {
				t.Error("beside the simulator, a mix finds a bug or a test does")
			}
		})
	}
}

func TestPlantedBugsAreFound(t *testing.T) {
	if !*look {
		t.Skip("takes minutes: run with -planted")
	}
	for _, p := range plants() {
		t.Run(p.name, func(t *testing.T) {
			if p.mix+p.test == "" {
				t.Skip("it is left to the simulator")
			}
			overlay := overlay(t, mutate(t, append(p.edits, p.slow...)))
			if p.test != "" {
				p.foundByTest(t, overlay)
			} else {
				p.foundByRuns(t, overlay)
			}
		})
	}
}

// mutate returns the edited contents of the affected files.
func mutate(t *testing.T, edits []edit) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for _, e := range edits {
		if _, ok := texts[e.file]; !ok {
			data, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(e.file)))
			if err != nil {
				t.Fatal(err)
			}
			texts[e.file] = string(data)
		}
		if n := strings.Count(texts[e.file], e.old); n != 1 {
			t.Fatalf("%s has %q %d times", e.file, e.old, n)
		}
		texts[e.file] = strings.Replace(texts[e.file], e.old, e.new, 1)
	}
	return texts
}

// overlay writes the replacement files and returns the path for go build -overlay.
func overlay(t *testing.T, texts map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	replaced := map[string]string{}
	for file, text := range texts {
		whole, err := filepath.Abs(filepath.Join(root, filepath.FromSlash(file)))
		if err != nil {
			t.Fatal(err)
		}
		replaced[whole] = filepath.Join(dir, strconv.Itoa(len(replaced))+".go")
		write(t, replaced[whole], []byte(text))
	}
	description, err := json.Marshal(map[string]map[string]string{"Replace": replaced})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "overlay.json")
	write(t, path, description)
	return path
}

func write(t *testing.T, path string, text []byte) {
	t.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// foundByTest checks that the test compiles and fails with the bug. If the bug needs an injected delay, the test must
// pass with the delay alone.
func (p plant) foundByTest(t *testing.T, overlaid string) {
	t.Helper()
	if len(p.slow) > 0 {
		if out, err := p.runTest(t, overlay(t, mutate(t, p.slow))); err != nil {
			t.Fatalf("found without the bug: %v\n%s", err, out)
		}
	}
	out, err := p.runTest(t, overlaid)
	if err == nil || !strings.Contains(out, "--- FAIL: ") {
		t.Fatalf("not found: %v\n%s", err, out)
	}
	for line := range strings.SplitSeq(out, "\n") {
		if _, test, failed := strings.Cut(line, "--- FAIL: "); failed {
			t.Logf("found by %s", test)
		}
	}
}

// runTest runs the plant's test with an overlay, and returns its output.
func (p plant) runTest(t *testing.T, overlay string) (string, error) {
	command := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-count", "1",
		"-timeout", "10m", "-run", p.test, p.pkg)
	command.Dir = root
	out, err := command.CombinedOutput()
	return string(out), err
}

// foundByRuns runs clusters with the bug until one reports a violation. If the bug needs an injected delay, the delay
// alone must cause none.
func (p plant) foundByRuns(t *testing.T, overlaid string) {
	t.Helper()
	if len(p.slow) > 0 {
		if r := p.run(t, built(t, overlay(t, mutate(t, p.slow))), 1); len(r.Findings) > 0 {
			t.Fatalf("found without the bug: %v", r.Findings[0])
		}
	}
	binary := built(t, overlaid)
	for seed := range uint64(attempts) {
		if r := p.run(t, binary, seed+1); len(r.Findings) > 0 {
			t.Logf("found with seed %d in %d operations: %v", r.Seed, r.Answered, r.Findings[0])
			return
		}
	}
	t.Errorf("not found in %d runs of %v", attempts, p.during)
}

func (p plant) run(t *testing.T, binary string, seed uint64) faults.Result {
	t.Helper()
	c := faults.Default(binary)
	c.Mix, c.Nodes, c.Duration, c.Seed, c.Dir, c.MinimumLoad = p.mix, p.nodes, p.during, seed, t.TempDir(), 0
	c.ReadLeases = "false" // leases would hide a bug in leadership confirmation
	r, err := faults.Run(t.Context(), c)
	if err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	return r
}

// built builds the program with an overlay.
func built(t *testing.T, overlay string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "vertebra")
	build := exec.CommandContext(t.Context(), "go", "build", "-overlay", overlay, "-o", binary, "./cmd/vertebra")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return binary
}
