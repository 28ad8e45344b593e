package rules

import (
	"fmt"
	"go/ast"
	"path"
	"regexp"
	"strings"
	"testing"
)

// docLinkPattern matches [Name], [Name.Member] and both with a package. As in go/doc, the last name is exported, and
// brackets that touch a word are not a link.
var docLinkPattern = regexp.MustCompile(`\B\[\*?((?:\w+\.){0,2}[A-Z]\w*)\]\B`)

// linkTargets returns the names that a file declares: Name at the top level, and Type.Name for methods and fields.
func linkTargets(file *ast.File) (targets []string) {
	add := func(prefix string, names ...*ast.Ident) {
		for _, name := range names {
			targets = append(targets, prefix+name.Name)
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv == nil {
				add("", n.Name)
				break
			}
			for part := range ast.Preorder(n.Recv.List[0].Type) {
				if receiver, ok := part.(*ast.Ident); ok {
					add(receiver.Name+".", n.Name)
					break
				}
			}
		case *ast.ValueSpec:
			add("", n.Names...)
		case *ast.TypeSpec:
			add("", n.Name)
			ast.Inspect(n.Type, func(part ast.Node) bool {
				field, ok := part.(*ast.Field)
				if ok {
					add(n.Name.Name+".", field.Names...)
				}
				return !ok
			})
		default:
			return true
		}
		return false
	})
	return targets
}

// docLinksResolve finds doc links to names that do not exist, as a rename leaves them behind. It identifies a package
// by its name alone, and ignores links to other modules.
func docLinksResolve(t *tree) (violations []string) {
	declared := map[string]bool{} // packages, and their names as package.Name
	for _, s := range t.sources {
		if !s.test {
			declared[s.file.Name.Name] = true
			for _, target := range linkTargets(s.file) {
				declared[s.file.Name.Name+"."+target] = true
			}
		}
	}
	for _, s := range t.code() {
		own, external := s.file.Name.Name+".", map[string]bool{}
		for _, spec := range s.file.Imports {
			imported := strings.Trim(spec.Path.Value, `"`)
			external[path.Base(imported)] = !strings.HasPrefix(imported, "vertebra/")
		}
		resolves := func(link string) bool {
			first, _, _ := strings.Cut(link, ".")
			checked := ast.IsExported(first) || declared[own+first] || declared[first]
			return declared[own+link] || declared[link] || external[first] || !checked
		}
		for _, group := range s.file.Comments {
			for _, comment := range group.List {
				if !strings.Contains(comment.Text, "[") || strings.HasPrefix(comment.Text, "//\t") {
					continue // code blocks have no links
				}
				for _, match := range docLinkPattern.FindAllStringSubmatch(comment.Text, -1) {
					if !resolves(match[1]) {
						violations = append(violations, fmt.Sprintf("%s: %s is not declared", t.at(comment), match[0]))
					}
				}
			}
		}
	}
	return violations
}

func TestDocLinksResolve(t *testing.T) {
	files := func(comment string) map[string]string {
		return map[string]string{
			"a/a.go": "// " + comment + "\npackage a\ntype Node[T any] struct{ ID int }\nfunc (*Node[T]) Update() {}",
			"b/b.go": "package b\nconst Limit = 1",
		}
	}
	checkRule(t, docLinksResolve, []ruleCase{
		{"valid", files("[Node], [*Node], [Node.ID], [Node.Update], [b.Limit], [io.Reader], map[Key]int"), ""},
		{"renamed method", files("See [Node.Decide]."), "[Node.Decide]"},
		{"method without its type", files("See [Update]."), "[Update]"},
		{"other package", files("See [b.Max]."), "[b.Max]"},
	})
}
