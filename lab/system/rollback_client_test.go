package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// previousClientHelpers replaces the helpers that the previous release's test takes from the rest of its package.
const previousClientHelpers = `package system

import (
	"net/http"
	"os"
	"testing"

	"vertebra/lab/testenv"
)

var plainClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

type process struct{}

func builtBinary(*testing.T) string                      { return "" }
func startProcess(*testing.T, string, ...string) process { return process{} }
func (process) base() string                             { return os.Getenv("SANDBOX") }

func awaitLong(t *testing.T, what string, holds func() bool) { testenv.Eventually(t, what, holds) }
`

// TestPreviousClientCode compiles code that was written for the previous release's Go client against this module: the
// program of its guide, and its test of every service. The test must pass on this release's sandbox.
func TestPreviousClientCode(t *testing.T) {
	source := filepath.Dir(previousRelease(t))
	t.Parallel()
	read := func(name string) string { return string(resultOf(os.ReadFile(filepath.Join(source, name))).must(t)) }
	buildGuideProgram(t, regexp.MustCompile("(?s)```go\n(.*?)```").FindStringSubmatch(read("docs/guides/go-client.md"))[1])

	dir := writeOutsideModule(t, map[string]string{
		"client_test.go":  read("lab/system/go_client_test.go"),
		"guide_test.go":   read("lab/system/go_client_guide_test.go"),
		"views_test.go":   read("lab/system/go_client_views_test.go"),
		"helpers_test.go": previousClientHelpers,
	})
	runIn(t, dir, "go", "test", "-c", "-vet=off", "-buildvcs=false", "-o", "program", ".")
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--nodes", "1")
	const name = "TestGoClientWritesOnce"
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "program"), "-test.v", "-test.run", "^"+name+"$")
	cmd.Env = append(os.Environ(), "SANDBOX="+node.base())
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+name+" ") {
		t.Errorf("%v\n%s", err, out)
	}
}
