package rules

import (
	"go/ast"
	"testing"
)

// mkdirRule reports directories that the storage layers create without syncing the parent directory. After a power
// failure such a directory can vanish with all the synced files in it. Only MakeDir and wrappers of a file system
// may call MkdirAll.
func mkdirRule(t *tree) (violations []string) {
	for _, s := range t.sources {
		if s.test || !within(s.dir, "storage", "consensus", "cluster") {
			continue
		}
		for _, decl := range s.file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Name.Name == "MakeDir" || f.Name.Name == "MkdirAll" {
				continue
			}
			for n := range ast.Preorder(f) {
				if selector, ok := n.(*ast.SelectorExpr); ok && selector.Sel.Name == "MkdirAll" {
					violations = append(violations, t.at(n)+": MkdirAll is not durable: use storage.MakeDir")
				}
			}
		}
	}
	return violations
}

func TestDirectoriesAreDurable(t *testing.T) {
	in := func(path, function string) map[string]string {
		return map[string]string{path: "package a\n\nfunc " + function + "() { fs.MkdirAll(dir, 0o700) }\n"}
	}
	checkRule(t, mkdirRule, []ruleCase{
		{"storage", in("storage/a.go", "copyStore"), "not durable"},
		{"MakeDir", in("storage/a.go", "MakeDir"), ""},
		{"test", in("storage/a_test.go", "copyStore"), ""},
		{"command", in("cmd/a/a.go", "writeManual"), ""},
	})
}
