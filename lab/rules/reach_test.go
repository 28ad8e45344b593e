package rules

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// compiledPackage returns a package as the compiler presents it to the packages that import it.
func compiledPackage(t *testing.T, path string) *types.Package {
	t.Helper()
	file, err := exec.CommandContext(t.Context(), "go", "list", "-export", "-f", "{{.Export}}", path).Output()
	if err != nil {
		t.Fatalf("go list %s: %v", path, err)
	}
	open := func(string) (io.ReadCloser, error) { return os.Open(strings.TrimSpace(string(file))) }
	p, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// pathTo returns the names of the fields and methods that lead from a type to the named one, or "" if none do.
func pathTo(goal string, from types.Type, seen map[types.Type]bool) string {
	if seen[from] {
		return ""
	}
	seen[from] = true
	if from.String() == goal {
		return goal
	}
	for _, part := range partsOf(from) {
		if rest := pathTo(goal, part.Type(), seen); rest != "" {
			return strings.TrimPrefix(part.Name()+" -> ", " -> ") + rest
		}
	}
	return ""
}

// partsOf returns the parts of a type that the compiler reads with it.
func partsOf(of types.Type) (parts []types.Object) {
	add := func(unnamed types.Type) { parts = append(parts, types.NewVar(token.NoPos, nil, "", unnamed)) }
	switch of := types.Unalias(of).(type) {
	case *types.Named:
		add(of.Underlying())
		for method := range of.Methods() {
			parts = append(parts, method)
		}
		for argument := range of.TypeArgs().Types() {
			add(argument)
		}
	case *types.Struct:
		for field := range of.Fields() {
			parts = append(parts, field)
		}
	case *types.Interface:
		for method := range of.Methods() {
			parts = append(parts, method)
		}
	case *types.Signature:
		add(of.Params())
		add(of.Results())
	case *types.Tuple:
		for v := range of.Variables() {
			add(v.Type())
		}
	case *types.Map:
		add(of.Key())
		add(of.Elem())
	case interface{ Elem() types.Type }:
		add(of.Elem())
	}
	return parts
}

// A package that can reach pebble.DB compiles Pebble's generic code again, and about fifty packages and tests use storage.
func TestStorageHidesPebblesDatabase(t *testing.T) {
	scope := compiledPackage(t, module+"/storage").Scope()
	if pathTo(pebble.path+".WriteOptions", scope.Lookup("View").Type(), map[types.Type]bool{}) == "" {
		t.Fatal("the search misses a type that a view reaches through its shard's store")
	}
	seen := map[types.Type]bool{}
	for _, name := range scope.Names() {
		if !token.IsExported(name) {
			continue
		}
		if path := pathTo(pebble.path+".DB", scope.Lookup(name).Type(), seen); path != "" {
			t.Errorf("storage.%s -> %s: use an interface of storage/handles.go, or a function instead of a method",
				name, path)
		}
	}
}
