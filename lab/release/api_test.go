package release

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const releasedAPIFile = "testdata/go-api.txt"

var recordAPI = flag.String("record-api", "", "replace the released Go API by that of the source in this directory")

// TestReleasedGoAPI checks that every name of the previous release's public packages exists with its type, unless the
// changelog names it.
func TestReleasedGoAPI(t *testing.T) {
	if *recordAPI != "" {
		check(t, os.WriteFile(releasedAPIFile, []byte(strings.Join(publicAPI(t, *recordAPI), "\n")+"\n"), 0o644))
	}
	announced, err := ReadAnnouncements(repository)
	check(t, err)
	released := splitLines(readFile(t, releasedAPIFile))
	for _, line := range unannounced(released, publicAPI(t, repository), announced) {
		t.Errorf("released, but now missing or changed, and not named in the changelog: %s", line)
	}
}

// unannounced returns the released lines that have gone without an announcement. A type takes its members with it.
func unannounced(released, present []string, announced Announcements) []string {
	return slices.DeleteFunc(slices.Clone(released), func(line string) bool {
		name, _, _ := strings.Cut(line, " ")
		parts := strings.Split(name, ".") // the package, a name in it, and perhaps a member
		declares := func(line string) bool { return strings.HasPrefix(line, parts[0]+"."+parts[1]+" ") }
		if !slices.ContainsFunc(present, declares) {
			return announced.Names(parts[1])
		}
		return slices.Contains(present, line) || announced.Names(parts[len(parts)-1])
	})
}

func TestAGoNameMayGoOnlyIfAnnounced(t *testing.T) {
	released := []string{"p.F func()", "p.T type struct", "p.T.A int", "p.T.B int", "p.U type struct", "p.U.C int"}
	present := []string{"p.F func(int)", "p.T type struct", "p.T.A int"}
	for announced, want := range map[string]string{
		"":            "p.F func(); p.T.B int; p.U type struct; p.U.C int",
		"p.T p.U p.F": "p.T.B int",
		"T.B U F":     "",
	} {
		if got := strings.Join(unannounced(released, present, strings.Fields(announced)), "; "); got != want {
			t.Errorf("with %q: got %q, want %q", announced, got, want)
		}
	}
}

// publicAPI describes the public packages below root. It leaves out the generated one, whose names follow from the
// messages and methods that TestReleasedSurface checks.
func publicAPI(t *testing.T, root string) []string {
	client := packageAPI(t, filepath.Join(root, "api/client"))
	return append(client, packageAPI(t, filepath.Join(root, "api/leaders"))...)
}

// packageAPI returns a sorted line for each exported name of a package, with its type as the source writes it.
func packageAPI(t *testing.T, dir string) (lines []string) {
	entries, err := os.ReadDir(dir)
	check(t, err)
	d := declarations{members: map[string][]string{}, embedded: map[string][]string{}}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), ".go") || strings.HasSuffix(entry.Name(), "_test.go") {
			continue
		}
		path := filepath.Join(dir, entry.Name())
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		check(t, err)
		ast.Inspect(file, d.visit)
	}
	for owner := range d.members {
		if owner != "" && !token.IsExported(owner) {
			continue
		}
		prefix := strings.TrimSuffix(filepath.Base(dir)+"."+owner, ".")
		for _, member := range d.membersOf(owner) {
			lines = append(lines, prefix+"."+member)
		}
	}
	slices.Sort(lines)
	return lines
}

// declarations collects a package's exported names. The maps' keys are type names, or "" for the package itself.
type declarations struct {
	members  map[string][]string
	embedded map[string][]string // unexported types, whose members are promoted
}

func (d declarations) membersOf(owner string) []string {
	members := slices.Clone(d.members[owner])
	for _, inner := range d.embedded[owner] {
		members = append(members, d.membersOf(inner)...)
	}
	return members
}

func (d declarations) add(owner, description string, names ...*ast.Ident) {
	members := d.members[owner]
	for _, name := range names {
		if name.IsExported() {
			members = append(members, strings.TrimSpace(name.Name+" "+description))
		}
	}
	d.members[owner] = members
}

func (d declarations) visit(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.File:
		return true
	case *ast.FuncDecl:
		if node.Recv == nil {
			d.add("", typeString(node.Type), node.Name)
			break
		}
		receiver := node.Recv.List[0].Type
		d.add(typeName(receiver).Name, "("+typeString(receiver)+") "+typeString(node.Type), node.Name)
	case *ast.GenDecl:
		for _, spec := range node.Specs {
			switch spec := spec.(type) {
			case *ast.ValueSpec:
				d.add("", node.Tok.String()+" "+typeString(spec.Type), spec.Names...)
			case *ast.TypeSpec:
				d.addType(spec)
			}
		}
	}
	return false
}

// addType describes a struct field by field, because it may gain fields. A new method would break the implementations
// of an interface, so other types are described whole.
func (d declarations) addType(spec *ast.TypeSpec) {
	structure, ok := spec.Type.(*ast.StructType)
	if !ok {
		d.add("", "type "+typeString(spec.Type), spec.Name)
		return
	}
	d.add("", "type struct", spec.Name)
	owner := spec.Name.Name
	for _, field := range structure.Fields.List {
		if field.Names != nil {
			d.add(owner, typeString(field.Type), field.Names...)
			continue
		}
		inner := typeName(field.Type)
		d.add(owner, "embedded "+typeString(field.Type), inner)
		if !inner.IsExported() {
			d.embedded[owner] = append(d.embedded[owner], inner.Name)
		}
	}
}

// typeName returns T for a receiver or an embedded field such as *T, T[K] or pkg.T.
func typeName(expr ast.Expr) *ast.Ident {
	name, _, _ := strings.Cut(types.ExprString(expr), "[")
	return ast.NewIdent(name[strings.LastIndexAny(name, "*.")+1:])
}

// typeString formats a type without the names of its parameters and results, which it removes from expr.
func typeString(expr ast.Expr) string {
	if expr == nil {
		return ""
	}
	for node := range ast.Preorder(expr) {
		if function, ok := node.(*ast.FuncType); ok {
			removeNames(function.Params)
			removeNames(function.Results)
		}
	}
	return types.ExprString(expr)
}

func removeNames(fields *ast.FieldList) {
	if fields == nil {
		return
	}
	var unnamed []*ast.Field
	for _, field := range fields.List {
		for range max(1, len(field.Names)) {
			unnamed = append(unnamed, &ast.Field{Type: field.Type})
		}
	}
	fields.List = unnamed
}

func TestAPIHasWhatCallersDependOn(t *testing.T) {
	for source, want := range map[string]string{
		"func F(a, b int) (err error) { var Local int }":      "p.F func(int, int) error",
		"func f(); type t struct{ A int }; func (t) M()":      "",
		"const A, b = 1, 2; var C error":                      "p.A const; p.C var error",
		"type T struct{ A, b func(n int); *q.R }":             "p.T type struct; p.T.A func(int); p.T.R embedded *q.R",
		"type T[K any] []K; func (t *T[K]) M(); func (T) m()": "p.T type []K; p.T.M (*T[K]) func()",
		"type T struct{ u }; type u struct{ A int }":          "p.T type struct; p.T.A int",
		"type I interface{ M(n int) }":                        "p.I type interface{M(int)}",
	} {
		dir := filepath.Join(t.TempDir(), "p")
		writeFile(t, filepath.Join(dir, "p.go"), "package p; "+source)
		if got := strings.Join(packageAPI(t, dir), "; "); got != want {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
	}
}
