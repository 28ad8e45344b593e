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

// pathTo returns the names of the fields and methods that lead from a type into a package, or "" if none do.
func pathTo(goal string, from types.Type, seen map[types.Type]bool) string {
	if seen[from] {
		return ""
	}
	seen[from] = true
	named, isNamed := types.Unalias(from).(*types.Named)
	if isNamed && named.Obj().Pkg() != nil && named.Obj().Pkg().Path() == goal {
		return goal + "." + named.Obj().Name()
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

// A package that can reach a generic type compiles its code again, and about fifty packages and tests use these two.
func TestWidelyUsedPackagesHideGenericLibraries(t *testing.T) {
	for path, library := range map[string]string{
		"storage":            "github.com/cockroachdb/swiss", // Pebble's database reaches it through its cache
		"cluster/membership": "github.com/google/btree",
	} {
		scope := compiledPackage(t, module+"/"+path).Scope()
		seen := map[types.Type]bool{}
		for _, name := range scope.Names() {
			if !token.IsExported(name) {
				continue
			}
			if chain := pathTo(library, scope.Lookup(name).Type(), seen); chain != "" {
				t.Errorf("%s.%s -> %s: use an interface, or a function instead of a method", path, name, chain)
			}
		}
	}
	view := compiledPackage(t, module+"/storage").Scope().Lookup("View").Type()
	if pathTo(pebble.path, view, map[types.Type]bool{}) == "" {
		t.Error("the search misses the types of Pebble that a view reaches through its shard's store")
	}
}
