package overlay

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Edit replaces the only occurrence of a text in a file of the standard library.
type Edit struct {
	// File is the path below GOROOT/src.
	File string
	// Old is the text to replace. If it is empty, New is the content of a new file.
	Old, New string
}

// Main runs a command whose only argument is a directory. It writes the overlay there and prints its path.
func Main(command string, edits []Edit) {
	if len(os.Args) != 2 {
		fmt.Fprintf(os.Stderr, "usage: %s DIRECTORY\n", command)
		os.Exit(2)
	}
	path, err := write(os.Args[1], edits)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", command, err)
		os.Exit(1)
	}
	fmt.Println(path)
}

// apply returns the new contents of the edited files, by absolute path.
func apply(edits []Edit) (map[string]string, error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOROOT: %w", err)
	}
	sources := map[string]string{}
	for _, e := range edits {
		path := filepath.Join(strings.TrimSpace(string(root)), "src", e.File)
		source, edited := sources[path]
		if !edited && e.Old != "" {
			content, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			source = string(content)
		}
		if count := strings.Count(source, e.Old); count != 1 {
			return nil, fmt.Errorf("this version of Go is not supported: %s contains %q %d times", e.File, e.Old, count)
		}
		sources[path] = strings.Replace(source, e.Old, e.New, 1)
	}
	return sources, nil
}

// write writes the edited files to dir, and returns the path of the overlay that lists them.
func write(dir string, edits []Edit) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	sources, err := apply(edits)
	if err != nil {
		return "", err
	}
	replacements := map[string]string{}
	for path, source := range sources {
		replacements[path] = filepath.Join(dir, fmt.Sprintf("%d-%s", len(replacements), filepath.Base(path)))
		if err := os.WriteFile(replacements[path], []byte(source), 0o600); err != nil {
			return "", err
		}
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, encoded, 0o600)
}
