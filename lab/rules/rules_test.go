package rules

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// tree holds a repository's files by slash-separated path, relative to its root.
type tree struct {
	files   map[string]string
	names   []string // of files, sorted
	sources []source
	fset    *token.FileSet
}

// source is one Go file.
type source struct {
	name, dir       string
	test, generated bool
	text            string
	file            *ast.File
}

// rule finds violations in a tree. Each begins with the name of the file.
type rule func(*tree) []string

// ruleCase is a tree with one violation in it; an empty want means that there is none.
type ruleCase struct {
	name  string
	files map[string]string
	want  string
}

var generatedPattern = regexp.MustCompile(`(?m)^// Code generated .* DO NOT EDIT\.$`)

func treeOf(files map[string]string) (*tree, error) {
	t := &tree{files: files, fset: token.NewFileSet()}
	for name := range files {
		t.names = append(t.names, name)
	}
	slices.Sort(t.names)
	for _, name := range t.names {
		if !strings.HasSuffix(name, ".go") {
			continue
		}
		file, err := parser.ParseFile(t.fset, name, files[name], parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		t.sources = append(t.sources, source{
			name: name, dir: path.Dir(name),
			test:      strings.HasSuffix(name, "_test.go"),
			generated: generatedPattern.MatchString(files[name]),
			text:      files[name], file: file,
		})
	}
	return t, nil
}

// code returns the sources that are neither tests nor generated.
func (t *tree) code() []source {
	return slices.DeleteFunc(slices.Clone(t.sources), func(s source) bool { return s.test || s.generated })
}

// at says where a node is, as file:line.
func (t *tree) at(n ast.Node) string {
	p := t.fset.Position(n.Pos())
	return fmt.Sprintf("%s:%d", p.Filename, p.Line)
}

// exists reports whether a file or a folder has this name.
func (t *tree) exists(name string) bool {
	name = path.Clean(name)
	if _, ok := t.files[name]; ok || name == "." {
		return true
	}
	at, _ := slices.BinarySearch(t.names, name+"/")
	return at < len(t.names) && strings.HasPrefix(t.names[at], name+"/")
}

// maxTextBytes excludes large data files.
const maxTextBytes = 1 << 20

// repository returns this repository's tree. It is cached, because parsing takes longer than most rules.
func repository(t *testing.T) *tree {
	t.Helper()
	whole, err := readRepository()
	if err != nil {
		t.Fatal(err)
	}
	if len(whole.sources) < 10 {
		t.Fatalf("only %d Go files: this is not the repository", len(whole.sources))
	}
	return whole
}

var readRepository = sync.OnceValues(func() (*tree, error) {
	root := os.DirFS("../..")
	files := map[string]string{}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			// A concurrent build may remove files.
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			return err
		case entry.IsDir() && (name == ".git" || name == "tmp" || path.Base(name) == "node_modules"):
			return fs.SkipDir
		case !entry.IsDir() && slices.Contains(strings.Split(name, "/"), "testdata"):
			if path.Ext(name) != ".go" {
				files[name] = "" // documents may name test data, but no rule applies to its content
			}
			return nil
		case !entry.Type().IsRegular() || name == "vertebra" || name == ".git": // a worktree's .git is a file
			return nil
		}
		info, err := entry.Info()
		if err != nil || info.Size() > maxTextBytes {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		files[name] = string(text)
		return err
	})
	if err != nil {
		return nil, err
	}
	return treeOf(files)
})

// checkRule checks that a rule passes on the repository and detects each injected violation.
func checkRule(t *testing.T, check rule, plants []ruleCase) {
	t.Helper()
	for _, violation := range check(repository(t)) {
		t.Error(violation)
	}
	for _, p := range plants {
		planted, err := treeOf(p.files)
		if err != nil {
			t.Errorf("plant %q: %v", p.name, err)
			continue
		}
		switch found := check(planted); {
		case p.want == "" && len(found) > 0:
			t.Errorf("case %q: got %q, want no violations", p.name, found)
		case p.want != "" && (len(found) != 1 || !strings.Contains(found[0], p.want)):
			t.Errorf("case %q: got %q, want one violation containing %q", p.name, found, p.want)
		}
	}
}
