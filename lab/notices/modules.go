package notices

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A Module is a dependency and its legal texts.
type Module struct {
	Path, Version string
	// Files has the texts by their path in the module. It covers the packages in use and the directories above them.
	Files map[string]string
}

// legalFile matches names such as LICENSE.md, ZSTD_LICENSE and NOTICE.
var legalFile = regexp.MustCompile(`(?i)licen[cs]e|^(copying|copyright|notice|patents)\b`)

// listFormat prints the module, the version, the module's directory and the directory of each foreign package.
const listFormat = `{{with .Module}}{{if and (not .Main) (ne .Path "vertebra")}}` +
	"{{.Path}}\t{{.Version}}\t{{.Dir}}\t{{$.Dir}}{{end}}{{end}}"

// Modules returns the dependencies of the packages that `go list` selects with args in dir, sorted by path. It covers
// each supported system and architecture, with and without cgo, so its result is the same on every machine.
func Modules(dir string, args ...string) ([]Module, error) {
	modules := map[string]Module{}
	visited := map[string]bool{}
	for _, target := range [][]string{
		{"GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=1"}, {"GOOS=linux", "GOARCH=arm64", "CGO_ENABLED=0"},
		{"GOOS=darwin", "GOARCH=arm64", "CGO_ENABLED=1"}, {"GOOS=darwin", "GOARCH=amd64", "CGO_ENABLED=0"},
	} {
		var stderr bytes.Buffer
		cmd := exec.Command("go", append([]string{"list", "-buildvcs=false", "-deps", "-f", listFormat}, args...)...)
		cmd.Dir, cmd.Stderr = dir, &stderr
		cmd.Env = append(cmd.Environ(), target...)
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("go list: %w: %s", err, &stderr)
		}
		for line := range strings.Lines(string(out)) {
			fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
			path, version, root := fields[0], fields[1], fields[2]
			if modules[path].Files == nil {
				modules[path] = Module{path, version, map[string]string{}}
			}
			for at := fields[3]; len(at) >= len(root) && !visited[at]; at = filepath.Dir(at) {
				visited[at] = true
				if err := modules[path].readFiles(root, at); err != nil {
					return nil, err
				}
			}
		}
	}
	return slices.SortedFunc(maps.Values(modules), func(a, b Module) int { return strings.Compare(a.Path, b.Path) }), nil
}

// readFiles adds the legal texts of a directory below the module's root.
func (m Module) readFiles(root, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name := entry.Name()
		isSource := strings.HasPrefix(name, ".") || slices.Contains([]string{".go", ".sh"}, filepath.Ext(name))
		if entry.IsDir() || isSource || !legalFile.MatchString(name) {
			continue
		}
		file := filepath.Join(dir, name)
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		m.Files[strings.TrimPrefix(file, root+"/")] = string(text)
	}
	return nil
}
