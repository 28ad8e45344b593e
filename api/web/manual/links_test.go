package manual

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/yuin/goldmark/ast"
)

// outline holds a Markdown file's anchors and the destinations of its links and images.
type outline struct{ anchors, links []string }

// readOutlines parses every Markdown file of a repository, and reports markup that the binary cannot show.
func readOutlines(t *testing.T, repository fs.FS) (outlines map[string]outline, problems []string) {
	t.Helper()
	outlines = map[string]outline{}
	err := fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "tmp", "testdata", "node_modules"}, entry.Name()) {
			return fs.SkipDir
		}
		if path.Ext(file) != ".md" {
			return nil
		}
		source, err := fs.ReadFile(repository, file)
		var o outline
		for _, n := range parse(source) {
			unsupported := false
			switch n := n.(type) {
			case *ast.Heading:
				id, _ := n.AttributeString("id")
				o.anchors = append(o.anchors, fmt.Sprint(id))
			case *ast.Link:
				o.links = append(o.links, string(n.Destination))
			case *ast.Image:
				o.links = append(o.links, string(n.Destination))
			case *ast.FencedCodeBlock:
				unsupported = string(n.Language(source)) == "mermaid"
			case *ast.RawHTML:
				unsupported = true
			case *ast.HTMLBlock:
				unsupported = n.HTMLBlockType != ast.HTMLBlockType2 // a comment
			}
			if unsupported && strings.HasPrefix(file, "docs/") {
				problems = append(problems, file+": Mermaid and HTML are not rendered")
			}
		}
		outlines[file] = o
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return outlines, problems
}

// checkLinks returns a repository's broken links, and the manual's pages that no index lists.
func checkLinks(t *testing.T, repository fs.FS) []string {
	t.Helper()
	outlines, problems := readOutlines(t, repository)
	listed := map[string]bool{"docs/" + indexFile: true}
	for from, o := range outlines {
		for _, link := range o.links {
			file, fragment, ok := resolve(from, link)
			if !ok {
				continue
			}
			listed[file] = listed[file] || strings.HasPrefix(from, "docs/") && path.Base(from) == indexFile
			if _, err := fs.Stat(repository, file); err != nil {
				problems = append(problems, from+": no file "+link)
			} else if fragment != "" && !slices.Contains(outlines[file].anchors, fragment) {
				problems = append(problems, from+": no heading "+link)
			}
		}
	}
	for file := range outlines {
		if strings.HasPrefix(file, "docs/") && !listed[file] {
			problems = append(problems, file+": no index links to it")
		}
	}
	slices.Sort(problems)
	return problems
}

func TestLinks(t *testing.T) {
	for _, problem := range checkLinks(t, os.DirFS("../../..")) {
		t.Error(problem)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	got := checkLinks(t, filesOf(map[string]string{
		"docs/README.md": "[a](a.md#one) [b](a.md#two) [c](#three) ![d](d.png) `[e](e.md)`",
		"docs/a.md":      "# One\n\n```sh\n# two\n```\n",
		"docs/b.md":      "```mermaid\n```\n",
	}))
	want := []string{
		"docs/README.md: no file d.png", "docs/README.md: no heading #three", "docs/README.md: no heading a.md#two",
		"docs/b.md: Mermaid and HTML are not rendered", "docs/b.md: no index links to it",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The images are embedded in the binary, and each version of them stays in the repository's history.
func TestImagesAreSmall(t *testing.T) {
	entries, err := os.ReadDir("../../../docs/images")
	if err != nil {
		t.Fatal(err)
	}
	var size int64
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			t.Fatal(err)
		}
		size += info.Size()
	}
	if size >= 1_000_000 {
		t.Errorf("the images have %d bytes, want under 1 MB", size)
	}
}
