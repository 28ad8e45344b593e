package system

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/lab/testenv"
)

const productionGuide, examplesDir = "production.md", "../../docs/examples"

// The guide's shell blocks, in order.
const (
	makeKeysBlock = iota
	registerBlock
	runInSandboxBlock
	serveBlock
	runStrictBlock
)

// guideTrial is the directory in which a reader follows the guide from sandbox to production.
type guideTrial struct {
	t      *testing.T
	dir    string
	blocks []string
}

// newGuideTrial copies the examples and makes the keys. It skips the test if a tool is missing.
func newGuideTrial(t *testing.T, tools ...string) guideTrial {
	t.Helper()
	for _, tool := range append(tools, "bash", "jq", "openssl") {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("the guide needs", tool)
		}
	}
	g := guideTrial{t, t.TempDir(), guideBlocks(t, productionGuide, "sh")}
	if err := os.CopyFS(g.dir, os.DirFS(examplesDir)); err != nil {
		t.Fatal(err)
	}
	g.run(&process{}, g.blocks[makeKeysBlock])
	return g
}

// command prepares a script, with the node's addresses in place of the default ones.
func (g guideTrial) command(ctx context.Context, node *process, script string) *exec.Cmd {
	script = strings.NewReplacer("127.0.0.1:8080", node.http, "127.0.0.1:9090", node.grpc).Replace(script)
	cmd := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", script)
	cmd.Dir = g.dir
	cmd.WaitDelay = time.Second
	path := filepath.Dir(builtBinary(g.t)) + string(filepath.ListSeparator) + os.Getenv("PATH")
	cmd.Env = append(cmd.Environ(), "PATH="+path, "VERTEBRA_OPERATOR_ADMIN="+node.admin, "no_proxy=*")
	return cmd
}

// run runs a script that must succeed, and returns its output.
func (g guideTrial) run(node *process, script string) string {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), 5*time.Minute)
	defer cancel()
	out, err := g.command(ctx, node, script).CombinedOutput()
	if err != nil {
		g.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// serveStrict starts the guide's strict node on free ports, and registers the application.
func (g guideTrial) serveStrict() *process {
	g.t.Helper()
	ports := freeAddresses(g.t, 3)
	node := &secureNode{id: "n1", process: &process{t: g.t, http: ports[0], grpc: ports[1], admin: ports[2]}}
	args := append(strings.Fields(g.blocks[serveBlock])[1:], "--http", node.http, "--grpc", node.grpc, "--admin", node.admin)
	cmd := exec.Command(builtBinary(g.t), args...)
	cmd.Dir = g.dir
	node.launch(cmd)
	node.awaitReady(g.t)
	g.run(node.process, g.blocks[registerBlock])
	return node.process
}

// The program passes ruff and mypy, and prints what the guide shows, both in a sandbox and with strict access.
func TestPythonExample(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	if err := exec.CommandContext(t.Context(), "python", "-c", "import cryptography, httpx, jwt").Run(); err != nil {
		t.Skip("the test needs Python with docs/examples/requirements.txt")
	}
	g := newGuideTrial(t, "ruff", "mypy")
	g.run(&process{}, "ruff check; ruff format --check; mypy --strict supplier.py")
	want := guideBlocks(t, productionGuide, "text")[0]

	sandbox := startProcess(t, builtBinary(t), "dev", "--patients", "10")
	g.run(sandbox, g.blocks[registerBlock])
	if out := g.run(sandbox, g.blocks[runInSandboxBlock]); !strings.HasSuffix(out, want) {
		t.Errorf("in the sandbox:\n%s", out)
	}
	sandbox.Kill()
	if out := g.run(g.serveStrict(), g.blocks[runStrictBlock]); !strings.HasSuffix(out, want) {
		t.Errorf("with strict access:\n%s", out)
	}
}

func TestProductionGuideShowsTheExampleMessages(t *testing.T) {
	shown := guideBlocks(t, productionGuide, "json")
	for _, name := range []string{"order.json", "release.json", "notification.json"} {
		if !slices.Contains(shown, string(resultOf(os.ReadFile(filepath.Join(examplesDir, name))).must(t))) {
			t.Errorf("the guide does not show %s as it is", name)
		}
	}
}
