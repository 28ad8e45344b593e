package rules

import (
	"fmt"
	"go/ast"
	"go/types"
	"path"
	"strings"
	"testing"
)

// preconditionRule makes services leave their read sets to package txn, which cannot forget a read.
func preconditionRule(t *tree) (violations []string) {
	for _, s := range t.code() {
		if !isService(s.dir) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			selector, _ := n.(*ast.SelectorExpr)
			literal, _ := n.(*ast.CompositeLit)
			if selector != nil && types.ExprString(selector) == "record.Read" ||
				literal != nil && literal.Type != nil && types.ExprString(literal.Type) == "record.Mutation" {
				violations = append(violations, t.at(n)+" builds a mutation by hand: use txn.Tx")
			}
			return true
		})
	}
	return violations
}

func TestServicesUseTransactions(t *testing.T) {
	with := func(dir, value string) map[string]string {
		return map[string]string{dir + "/a.go": "package p\n\nvar _ = " + value + "\n"}
	}
	checkRule(t, preconditionRule, []ruleCase{
		{"the framework", with("api/framework/txn", "record.Read{}"), ""},
		{"a write", with("api/services/a", "[]record.Write{{}}"), ""},
		{"a read set", with("api/services/a/b", "[]record.Read{{}}"), "use txn.Tx"},
		{"a mutation", with("api/services/a", "record.Mutation{}"), "use txn.Tx"},
	})
}

// maxInterfaceMethods keeps the framework's interfaces small enough to learn, and to fake in a test.
const maxInterfaceMethods = 10

// interfaceRule counts embedded methods too. An embedded interface from another module counts as one method.
func interfaceRule(t *tree) (violations []string) {
	declarations := map[string]*ast.InterfaceType{} // by package.Name
	var framework []string
	for _, s := range t.code() {
		ast.Inspect(s.file, func(n ast.Node) bool {
			if spec, ok := n.(*ast.TypeSpec); ok {
				if declaration, ok := spec.Type.(*ast.InterfaceType); ok {
					name := path.Base(s.dir) + "." + spec.Name.Name
					declarations[name] = declaration
					if within(s.dir, "api/framework") {
						framework = append(framework, name)
					}
				}
			}
			return true
		})
	}
	var count func(name string) int
	count = func(name string) (methods int) {
		if declarations[name] == nil {
			return 1
		}
		pkg, _, _ := strings.Cut(name, ".")
		for _, field := range declarations[name].Methods.List {
			switch embedded := field.Type.(type) {
			case *ast.Ident:
				methods += count(pkg + "." + embedded.Name)
			case *ast.SelectorExpr:
				methods += count(types.ExprString(embedded))
			default:
				methods++
			}
		}
		return methods
	}
	for _, name := range framework {
		if n := count(name); n > maxInterfaceMethods {
			violations = append(violations, fmt.Sprintf("%s: %s has %d methods", t.at(declarations[name]), name, n))
		}
	}
	return violations
}

func TestFrameworkInterfacesAreSmall(t *testing.T) {
	with := func(more string) map[string]string {
		return map[string]string{
			"q/a.go":               "package q\n\ntype Five interface{ A(); B(); C(); D(); E() }\n",
			"api/framework/p/a.go": "package p\n\ntype eight interface{ q.Five; F(); G(); H() }\n\ntype All interface{ eight; " + more + " }\n",
		}
	}
	checkRule(t, interfaceRule, []ruleCase{
		{"ten", with("I(); J()"), ""},
		{"eleven", with("I(); J(); K()"), "p.All has 11 methods"},
	})
}

// layoutRule keeps the top level of api to the folders that the code map explains.
func layoutRule(t *tree) (violations []string) {
	folders := []string{
		"services", "framework", "fhir", "server", "adapter", "web", "proto", "client", "leaders", "load", "e2e",
	}
	for _, s := range t.sources {
		dir, ok := strings.CutPrefix(s.dir, "api/")
		if ok && !within(dir, folders...) {
			violations = append(violations, s.name+" belongs in one of the existing folders of api")
		}
	}
	return violations
}

func TestAPILayout(t *testing.T) {
	checkRule(t, layoutRule, []ruleCase{
		{"a service", map[string]string{"api/services/p/a.go": "package p\n"}, ""},
		{"a new folder", map[string]string{"api/p/a.go": "package p\n"}, "existing folders"},
	})
}
