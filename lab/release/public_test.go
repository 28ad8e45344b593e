package release

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"vertebra/lab/testenv"
)

// TestPublicPackagesKeepTheirNames builds a separate module that uses every released name of the public packages.
func TestPublicPackagesKeepTheirNames(t *testing.T) {
	t.Parallel()
	err := testenv.DependOn("vertebra/api/client", "vertebra/api/leaders", "vertebra/api/proto/vertebra/v1")
	if err != nil {
		t.Fatal(err)
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	read := func(name string) string {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	// The client copies our requirements, so that the build needs no network.
	header := fmt.Sprintf("module client\n\nrequire vertebra v0.0.0\n\nreplace vertebra => %q", root)
	dir := t.TempDir()
	for name, content := range map[string]string{
		"go.mod":    strings.Replace(read("../../go.mod"), "module vertebra", header, 1),
		"go.sum":    read("../../go.sum"),
		"client.go": read("testdata/client.go.in"),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	build := exec.CommandContext(t.Context(), "go", "build", ".")
	build.Dir, build.Env = dir, append(os.Environ(), "GOWORK=off")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}
}
