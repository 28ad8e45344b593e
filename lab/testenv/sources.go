package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// sourcesTemplate makes go list print the directory and the embedded files of each package in the main module.
const sourcesTemplate = `{{with .Module}}{{if .Main}}{{println .GoMod}}{{println $.Dir}}` +
	`{{range $.EmbedFiles}}{{$.Dir}}/{{println .}}{{end}}{{end}}{{end}}`

// DependOn ties the cached result of the calling test to the sources of packages and of everything that they import.
// A test that builds another program must call it: go test notices the files that a test opens, but not those that a
// child process opens, and would repeat an old result after the program has changed.
func DependOn(packages ...string) error {
	out, err := exec.Command("go", append([]string{"list", "-deps", "-f", sourcesTemplate}, packages...)...).Output()
	if err != nil {
		return fmt.Errorf("list the sources of %v: %w", packages, err)
	}
	for name := range strings.Lines(string(out)) {
		name = strings.TrimSuffix(name, "\n")
		if name == "" {
			continue
		}
		file, err := os.Open(filepath.Clean(name)) // opening a directory covers the sizes and times of its files
		if err != nil {
			return err
		}
		_ = file.Close() // nothing was written
	}
	return nil
}
