package planted

import (
	"encoding/json"
	"flag"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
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
	b := builds{t: t, overlay: overlay(t, switched(t, withDelays(plants()))), binaries: map[string]string{}}
	for _, p := range plants() {
		t.Run(p.name, func(t *testing.T) {
			switch {
			case p.test != "":
				p.foundByTest(t, b.get(t, p.pkg, "test", "-c", "-vet=off"))
			case p.mix != "":
				p.foundByRuns(t, b.get(t, "./cmd/vertebra", "build"))
			default:
				t.Skip("it is left to the simulator")
			}
		})
	}
}

// delayOnly is appended to a bug's name to switch on its injected delay without the bug.
const delayOnly = ", delay only"

// withDelays adds each bug's delay to its edits, and also lists that delay alone.
func withDelays(all []plant) (variants []plant) {
	for _, p := range all {
		variants = append(variants, plant{name: p.name, edits: slices.Concat(p.edits, p.slow)})
		if len(p.slow) > 0 {
			variants = append(variants, plant{name: p.name + delayOnly, edits: p.slow})
		}
	}
	return variants
}

// builds builds each program once, with every bug behind its switch.
type builds struct {
	t        *testing.T // owns the files
	overlay  string
	binaries map[string]string // by package
}

// get returns the program that a go command builds from a package.
func (b *builds) get(t *testing.T, pkg string, command ...string) string {
	t.Helper()
	if b.binaries[pkg] == "" {
		binary := filepath.Join(b.t.TempDir(), "vertebra")
		build := exec.CommandContext(t.Context(), "go", append(command, "-overlay", b.overlay, "-o", binary, pkg)...)
		build.Dir = root
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build: %v\n%s", err, out)
		}
		b.binaries[pkg] = binary
	}
	return b.binaries[pkg]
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

// foundByTest checks that the test fails with the bug. If the bug needs an injected delay, the test must
// pass with the delay alone.
func (p plant) foundByTest(t *testing.T, binary string) {
	t.Helper()
	if len(p.slow) > 0 {
		if out, err := p.runTest(t, binary, p.name+delayOnly); err != nil {
			t.Fatalf("found without the bug: %v\n%s", err, out)
		}
	}
	out, err := p.runTest(t, binary, p.name)
	if err == nil || !strings.Contains(out, "--- FAIL: ") {
		t.Fatalf("not found: %v\n%s", err, out)
	}
	for line := range strings.SplitSeq(out, "\n") {
		if _, test, failed := strings.Cut(line, "--- FAIL: "); failed {
			t.Logf("found by %s", test)
		}
	}
}

// runTest runs the plant's test with a bug switched on, and returns its output.
func (p plant) runTest(t *testing.T, binary, bug string) (string, error) {
	command := exec.CommandContext(t.Context(), binary, "-test.timeout", "10m", "-test.failfast", "-test.run", p.test)
	command.Dir = filepath.Join(root, p.pkg)
	// A failing property test would otherwise save its example in the checkout.
	command.Env = append(os.Environ(), switchName+"="+bug, "RAPID_NOFAILFILE=true")
	out, err := command.CombinedOutput()
	return string(out), err
}

// foundByRuns runs clusters with the bug until one reports a violation. If the bug needs an injected delay, the delay
// alone must cause none.
func (p plant) foundByRuns(t *testing.T, binary string) {
	t.Helper()
	if len(p.slow) > 0 {
		t.Setenv(switchName, p.name+delayOnly)
		if r := p.run(t, binary, 1); len(r.Findings) > 0 {
			t.Fatalf("found without the bug: %v", r.Findings[0])
		}
	}
	t.Setenv(switchName, p.name) // the nodes inherit it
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
