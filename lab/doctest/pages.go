package doctest

import (
	"os"
	"path/filepath"
	"testing"
)

// Pages returns the text of each page that shows commands, by its path from a folder in lab.
func Pages(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for _, pattern := range []string{
		"../../README.md", "../../CONTRIBUTING.md", "../../docs/*.md", "../../docs/*/*.md",
	} {
		names, err := filepath.Glob(pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("%s: %d files, %v", pattern, len(names), err)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			texts[name] = string(text)
		}
	}
	return texts
}
