package planted

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
)

// switchName is the environment variable that enables one bug in the combined build.
const switchName = "PLANTED_BUG"

// switched returns sources that contain every bug behind a switch, which saves a build per bug. Each affected function
// starts with a conditional, edited copy of its body.
func switched(t *testing.T, all []plant) map[string]string {
	type insertion struct {
		at   int
		text string
	}
	texts, insertions := map[string]string{}, map[string][]insertion{}
	for _, p := range all {
		for name, mutated := range mutate(t, p.edits) {
			original, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(name)))
			if err != nil {
				t.Fatal(err)
			}
			text := string(original)
			file, before := functions(t, name, text)
			_, after := functions(t, name, mutated)
			changed := 0
			for i, f := range before {
				body := source(mutated, after[i].Body)
				if body == source(text, f.Body) {
					continue
				}
				call := "func() " + body + "()\nreturn"
				if f.Type.Results != nil {
					call = "return func() " + source(text, f.Type.Results) + " " + body + "()"
				}
				insertions[name] = append(insertions[name], insertion{int(f.Body.Lbrace), fmt.Sprintf("\nif plantedBug == %q {\n%s\n}\n", p.name, call)})
				changed++
			}
			if changed == 0 {
				t.Errorf("%s: the edit of %s is in no function", p.name, name)
			}
			texts[name] = text
			texts[path.Join(path.Dir(name), "planted_bug.go")] = fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar plantedBug = os.Getenv(%q)\n", file.Name, switchName)
		}
	}
	for name, list := range insertions {
		slices.SortFunc(list, func(a, b insertion) int { return b.at - a.at }) // backwards, so offsets stay valid
		for _, in := range list {
			texts[name] = texts[name][:in.at] + in.text + texts[name][in.at:]
		}
	}
	return texts
}

// functions parses a file and lists its functions. Positions are byte offsets plus one.
func functions(t *testing.T, name, text string) (file *ast.File, all []*ast.FuncDecl) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, text, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range file.Decls {
		if f, is := d.(*ast.FuncDecl); is {
			all = append(all, f)
		}
	}
	return file, all
}

// source is the text of a node of a file that functions has parsed.
func source(text string, n ast.Node) string { return text[n.Pos()-1 : n.End()-1] }

// All bugs fit into one build.
func TestPlantsFitTogether(t *testing.T) {
	for name, text := range switched(t, withDelays(plants())) {
		functions(t, name, text)
	}
}
