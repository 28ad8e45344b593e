package rules

import (
	"cmp"
	"fmt"
	"go/ast"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

const (
	// maxMethods limits the methods of a type, including those that it gains by embedding.
	maxMethods = 60
	// maxFields limits the fields of a type that goroutines share, including embedded ones. For each field, a reader has
	// to know which lock guards it or which goroutine owns it.
	maxFields = 25
)

// facades are the exceptions, with their own limits, which may only be lowered. They present the parts of a node as one
// value, in which the API server finds optional interfaces by type assertion.
var facades = map[string]struct{ methods, fields int }{
	"cluster.Node":                {202, 68},
	"api/server/backend.Node":     {methods: 204},
	"api/server/edge.NodeCluster": {methods: 204}, // an alias of backend.Node
}

// receiver returns the receiver type of a method as folder.Name, or "" for a function.
func receiver(s source, d *ast.FuncDecl) string {
	if d.Recv == nil {
		return ""
	}
	of := d.Recv.List[0].Type
	if pointer, is := of.(*ast.StarExpr); is {
		of = pointer.X
	}
	if generic, is := of.(*ast.IndexExpr); is {
		of = generic.X
	}
	return fmt.Sprintf("%s.%s", s.dir, of)
}

// typeMembers describes what a type declares itself.
type typeMembers struct {
	at      string
	methods []string
	fields  int // excludes embedded fields
	embeds  []embedding
	// concurrent means that the type has a lock or an atomic value, or starts goroutines.
	concurrent bool
}

// embedding is an embedded field or interface.
type embedding struct {
	name    string // folder.Name
	pointer bool
}

// typeIndex holds the repository's handwritten types by folder.Name.
type typeIndex map[string]*typeMembers

func indexTypes(t *tree) typeIndex {
	index := typeIndex{}
	entry := func(name string) *typeMembers {
		if index[name] == nil {
			index[name] = &typeMembers{}
		}
		return index[name]
	}
	for _, s := range t.code() {
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv != nil && n.Body != nil {
					m := entry(receiver(s, n))
					m.methods = append(m.methods, n.Name.Name)
					m.concurrent = m.concurrent || usesConcurrency(n.Body)
				}
				return false
			case *ast.TypeSpec:
				m := entry(s.dir + "." + n.Name.Name)
				m.at = t.at(n)
				m.declare(s, n)
			}
			return true
		})
	}
	return index
}

// declare adds the members in a type's declaration. It treats an alias as embedding its target.
func (m *typeMembers) declare(s source, spec *ast.TypeSpec) {
	switch of := spec.Type.(type) {
	case *ast.StructType:
		m.concurrent = m.concurrent || usesConcurrency(of)
		for _, field := range of.Fields.List {
			m.fields += len(field.Names)
			if field.Names == nil {
				m.embeds = append(m.embeds, resolveEmbedding(s, field.Type))
			}
		}
	case *ast.InterfaceType:
		m.fields = 1 // in a struct that embeds it
		for _, method := range of.Methods.List {
			if method.Names == nil {
				m.embeds = append(m.embeds, resolveEmbedding(s, method.Type))
			} else {
				m.methods = append(m.methods, method.Names[0].Name)
			}
		}
	default:
		if spec.Assign.IsValid() {
			m.embeds = append(m.embeds, resolveEmbedding(s, of))
		} else {
			m.fields = 1
		}
	}
}

func resolveEmbedding(s source, e ast.Expr) embedding {
	switch e := e.(type) {
	case *ast.StarExpr:
		return embedding{resolveEmbedding(s, e.X).name, true}
	case *ast.IndexExpr:
		return resolveEmbedding(s, e.X)
	case *ast.IndexListExpr:
		return resolveEmbedding(s, e.X)
	case *ast.Ident:
		return embedding{name: s.dir + "." + e.Name}
	case *ast.SelectorExpr:
		for _, spec := range s.file.Imports {
			dir := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module+"/")
			if cmp.Or(spec.Name, ast.NewIdent(path.Base(dir))).Name == fmt.Sprint(e.X) {
				return embedding{name: dir + "." + e.Sel.Name}
			}
		}
	}
	return embedding{}
}

func usesConcurrency(root ast.Node) bool {
	for n := range ast.Preorder(root) {
		switch n := n.(type) {
		case *ast.GoStmt:
			return true
		case *ast.SelectorExpr:
			if from, ok := n.X.(*ast.Ident); n.Sel.Name == "Go" || ok && (from.Name == "sync" || from.Name == "atomic") {
				return true
			}
		}
	}
	return false
}

// size counts the members of a type and of everything that it embeds. A type that is not in the index counts as one field.
func (index typeIndex) size(name string) (methods, fields int) {
	names, seen := map[string]bool{}, map[string]bool{}
	var visit func(string)
	visit = func(name string) {
		m := index[name]
		if m == nil {
			fields++
		}
		if m == nil || seen[name] {
			return
		}
		seen[name] = true
		fields += m.fields
		for _, method := range m.methods {
			names[method] = true
		}
		for _, e := range m.embeds {
			visit(e.name)
		}
	}
	visit(name)
	return len(names), fields
}

// shared reports whether a type, or one that it embeds by value, is concurrent.
func (index typeIndex) shared(name string) bool {
	m := index[name]
	return m != nil && (m.concurrent ||
		slices.ContainsFunc(m.embeds, func(e embedding) bool { return !e.pointer && index.shared(e.name) }))
}

func methodsRule(t *tree) (violations []string) {
	index := indexTypes(t)
	for _, name := range slices.Sorted(maps.Keys(index)) {
		if methods, _ := index.size(name); methods > cmp.Or(facades[name].methods, maxMethods) {
			violations = append(violations, fmt.Sprintf("%s: %s has %d methods", index[name].at, name, methods))
		}
	}
	return violations
}

func TestTypesAreSmall(t *testing.T) {
	with := func(methods int) map[string]string {
		text := "package p\n\ntype all struct{}\n"
		for i := range methods {
			text += fmt.Sprintf("\nfunc (*all) m%d() {}\n", i)
		}
		return map[string]string{"p/a.go": text}
	}
	plus := func(files map[string]string, name, text string) map[string]string {
		files[name] = text
		return files
	}
	outer := func(field, method string) map[string]string {
		return plus(with(maxMethods), "p/b.go", "package p\ntype outer struct{ "+field+" }\nfunc (outer) "+method+"() {}\n")
	}
	checkRule(t, methodsRule, []ruleCase{
		{"enough", with(maxMethods), ""},
		{"too many", with(maxMethods + 1), "p.all has 61 methods"},
		{"embedded", outer("*all", "extra"), "p.outer has 61 methods"},
		{"overridden", outer("*all", "m0"), ""},
		{"a named part", outer("part *all", "extra"), ""},
		{"a cycle", outer("*outer", "extra"), ""},
		{"two levels", plus(outer("middle", "extra"), "p/c.go", "package p\ntype middle struct{ all }\n"), "p.outer has 61"},
		{"an interface", plus(outer("all; more", "m0"), "p/c.go", "package p\ntype more interface{ extra() }\n"), "p.outer has 61"},
		{"another package", plus(with(maxMethods), "q/a.go",
			"package q\nimport other \"vertebra/p\"\ntype outer struct{ other.all }\nfunc (outer) extra() {}\n"), "q.outer has 61"},
	})
}

func fieldsRule(t *tree) (violations []string) {
	index := indexTypes(t)
	for _, name := range slices.Sorted(maps.Keys(index)) {
		if _, fields := index.size(name); fields > cmp.Or(facades[name].fields, maxFields) && index.shared(name) {
			violations = append(violations, fmt.Sprintf("%s: %s has %d fields, and goroutines share it", index[name].at, name, fields))
		}
	}
	return violations
}

func TestSharedTypesAreNarrow(t *testing.T) {
	with := func(fields int, more string) map[string]string {
		text := "package p\n\ntype all struct {\n"
		for i := range fields {
			text += fmt.Sprintf("\tf%d int\n", i)
		}
		return map[string]string{"p/a.go": text + more}
	}
	checkRule(t, fieldsRule, []ruleCase{
		{"enough", with(maxFields-1, "\tmu sync.Mutex\n}\n"), ""},
		{"values", with(maxFields+1, "}\n\nfunc (a *all) sum() int { return a.f1 }\n"), ""},
		{"a lock", with(maxFields, "\tmu sync.Mutex\n}\n"), "has 26 fields"},
		{"embedded fields", with(maxFields, "}\ntype outer struct{ *all; mu sync.Mutex }\n"), "p.outer has 26 fields"},
		{"an embedded lock", with(maxFields, "\tguard\n}\ntype guard struct{ mu sync.Mutex }\n"), "p.all has 26 fields"},
		{"a named part", with(maxFields, "}\ntype outer struct{ part all; mu sync.Mutex }\n"), ""},
		{"a goroutine", with(maxFields+1, "}\n\nfunc (a *all) run() { go a.run() }\n"), "has 26 fields"},
		{"a group of them", with(maxFields+1, "}\n\nfunc (a *all) run(g *group) { g.Go(a.stop) }\n"), "has 26 fields"},
	})
}
