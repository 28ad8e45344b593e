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

// shardLocksArePrivate keeps the locks and atomics of cluster/shard and cluster/requests out of their interfaces, so that
// the lock order and invariants of each can be checked by reading it alone. Private types count too, because exported
// fields reach them.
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
		if s.dir != "cluster/shard" && s.dir != requests {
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
		{"requests", map[string]string{"cluster/requests/a.go": "package requests\ntype A struct{ Mu sync.Mutex }"}, "exposes"},
	})
}

// leadership lists the names by which a replica exposes its raft group, its term and its lease.
var leadership = []string{"AsLeader", "ConfirmLeadership", "Established", "Lease", "ReadBarrier", "ReadLeases", "Tenure"}

// requestsLeaveLeadershipAlone keeps in package shard every decision whether a replica may show an entry.
func requestsLeaveLeadershipAlone(t *tree) (violations []string) {
	for _, s := range t.code() {
		if s.dir != requests {
			continue
		}
		for n := range ast.Preorder(s.file) {
			if field, is := n.(*ast.SelectorExpr); is && slices.Contains(leadership, field.Sel.Name) {
				violations = append(violations, fmt.Sprintf("%s names %s: that belongs in shard", t.at(field), field.Sel.Name))
			}
		}
	}
	return violations
}

func TestRequestsLeaveLeadershipAlone(t *testing.T) {
	using := func(name, field string) map[string]string {
		return map[string]string{name: "package p\nvar _ = r." + field}
	}
	checkRule(t, requestsLeaveLeadershipAlone, []ruleCase{
		{"a wait", using("cluster/requests/a.go", "Await"), ""},
		{"a term", using("cluster/requests/a.go", "Tenure"), "belongs in shard"},
		{"in shard", using("cluster/shard/a.go", "Tenure"), ""},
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
