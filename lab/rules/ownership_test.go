package rules

import (
	"fmt"
	"go/ast"
	"slices"
	"testing"
)

// isSyncType reports whether a type expression mentions a lock, a wait group or an atomic value. The fields of a nested
// struct are checked on their own.
func isSyncType(expr ast.Expr) (found bool) {
	ast.Inspect(expr, func(n ast.Node) bool {
		if selector, ok := n.(*ast.SelectorExpr); ok {
			pkg, ok := selector.X.(*ast.Ident)
			found = found || ok && slices.Contains([]string{"sync", "atomic", "condlock"}, pkg.Name)
		}
		_, nested := n.(*ast.StructType)
		return !nested
	})
	return found
}

// shardLocksArePrivate keeps the locks and atomics of cluster/shard out of its interface, so that its lock order and
// invariants can be checked by reading that package alone. Private types count too, because exported fields reach them.
func shardLocksArePrivate(t *tree) (violations []string) {
	check := func(expr ast.Expr, names ...*ast.Ident) {
		if (len(names) == 0 || slices.ContainsFunc(names, (*ast.Ident).IsExported)) && isSyncType(expr) {
			violations = append(violations, fmt.Sprintf("%s exposes a lock or an atomic: add a method", t.at(expr)))
		}
	}
	checkFields := func(fields *ast.FieldList) {
		for _, field := range fields.List {
			check(field.Type, field.Names...)
		}
	}
	for _, s := range t.code() {
		if s.dir != "cluster/shard" {
			continue
		}
		for n := range ast.Preorder(s.file) {
			switch n := n.(type) {
			case *ast.StructType:
				checkFields(n.Fields)
			case *ast.InterfaceType:
				checkFields(n.Methods)
			case *ast.FuncDecl:
				check(n.Type, n.Name)
			case *ast.TypeSpec:
				if n.Assign.IsValid() { // an alias would hide the type from this rule
					check(n.Type)
				}
			}
		}
	}
	return violations
}

func TestShardLocksArePrivate(t *testing.T) {
	file := func(code string) map[string]string {
		return map[string]string{"cluster/shard/a.go": "package shard\n" + code}
	}
	checkRule(t, shardLocksArePrivate, []ruleCase{
		{"private", file("type A struct{ mu sync.Mutex; B struct{ n atomic.Bool } }; func f(*atomic.Bool)"), ""},
		{"field", file("type A struct{ a, B atomic.Pointer[A] }"), "exposes"},
		{"nested", file("type a struct{ B struct{ Mu *condlock.Mutex } }"), "exposes"},
		{"embedded", file("type a struct{ sync.Mutex }"), "exposes"},
		{"result", file("func (a) Lock() sync.Locker"), "exposes"},
		{"parameter", file("type A interface{ Start(*atomic.Int64) }"), "exposes"},
		{"alias", file("type lock = sync.Mutex"), "exposes"},
	})
}

// nodeEmbedsNothing keeps the documentation of cluster.Node complete: go doc does not list promoted methods.
func nodeEmbedsNothing(t *tree) (violations []string) {
	for _, s := range t.code() {
		if s.dir != "cluster" {
			continue
		}
		for n := range ast.Preorder(s.file) {
			spec, ok := n.(*ast.TypeSpec)
			if !ok || spec.Name.Name != "Node" {
				continue
			}
			for _, field := range spec.Type.(*ast.StructType).Fields.List {
				if len(field.Names) == 0 {
					violations = append(violations, t.at(field)+" embeds a type in Node: name the field")
				}
			}
		}
	}
	return violations
}

func TestNodeEmbedsNothing(t *testing.T) {
	checkRule(t, nodeEmbedsNothing, []ruleCase{
		{"named", map[string]string{"cluster/a.go": "package cluster\ntype Node struct{ host *shard.Host }"}, ""},
		{"embedded", map[string]string{"cluster/a.go": "package cluster\ntype Node struct{ *shard.Host }"}, "embeds"},
	})
}
