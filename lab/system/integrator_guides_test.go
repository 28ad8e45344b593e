package system

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

// The sandbox guide's fixture runs testdata/test_sandbox.py, in a different order on one node and on three.
func TestPytestFixture(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	if err := exec.CommandContext(t.Context(), "python", "-c", "import httpx, pytest").Run(); err != nil {
		t.Skip("the test needs Python with httpx and pytest")
	}
	g := newGuideTrial(t, "ruff", "mypy")
	cmdtest.ReplaceFile(t, filepath.Join(g.dir, "conftest.py"), guideBlocks(t, "sandbox.md", "python")[0])
	cmdtest.ReplaceFile(t, filepath.Join(g.dir, "test_sandbox.py"), string(resultOf(os.ReadFile("testdata/test_sandbox.py")).must(t)))
	listed := g.run(&process{}, "ruff check; ruff format --check; mypy --strict *test*.py; pytest -q --collect-only")
	tests := regexp.MustCompile(`\S+::\S+`).FindAllString(listed, -1)
	rng := rand.New(rand.NewPCG(1, 2))
	for _, nodes := range []int{1, 3} {
		rng.Shuffle(len(tests), func(i, j int) { tests[i], tests[j] = tests[j], tests[i] })
		out := g.run(&process{}, fmt.Sprintf("NODES=%d pytest -v '%s'", nodes, strings.Join(tests, "' '")))
		t.Log(out)
		if !strings.Contains(out, "20 passed") {
			t.Errorf("not all tests ran on %d nodes", nodes)
		}
	}
}

// The clients guide's program compiles against the generated types, and runs.
func TestTypeScriptExample(t *testing.T) {
	t.Parallel()
	modules := resultOf(filepath.Abs("testdata/typescript/node_modules")).must(t)
	if _, err := os.Stat(modules); err != nil || !testenv.Long() {
		t.Skip("the test needs VERTEBRA_LONG_TESTS=1, and npm ci --prefix lab/system/testdata/typescript")
	}
	s := exampleSandbox{process: startProcess(t, builtBinary(t), "dev", "--patients", "10")}
	order := gjson.Get(s.expect(t, 200, "/openapi3.json", ""), "components.examples.order.value").Raw
	s.expect(t, 200, "/electronic-prescriptions/FHIR/R4/$process-message", order,
		"Authorization", s.bearer(t, `{"persona":"user:prescriber"}`), "Content-Type", "application/json")

	g, program := guideTrial{t: t, dir: t.TempDir()}, guideBlocks(t, "clients.md", "ts")[0]
	if escape := regexp.MustCompile(`\b(any|as)\b|@ts-`).FindString(program); escape != "" {
		t.Errorf("the program evades its types with %q", escape)
	}
	cmdtest.ReplaceFile(t, filepath.Join(g.dir, "main.mts"), strings.ReplaceAll(program, "127.0.0.1:8080", s.http))
	// The pinned packages replace the first command, which installs them.
	if err := os.Symlink(modules, filepath.Join(g.dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	_, commands, _ := strings.Cut(guideBlocks(t, "clients.md", "sh")[0], "\n")
	const want = "KENWORTH is at version 3\nupdated to version 4\n24F5DA-A83008-7EFE6Z requested\n"
	if out := g.run(s.process, commands); !strings.HasSuffix(out, want) {
		t.Errorf("the program printed:\n%s", out)
	}
}
