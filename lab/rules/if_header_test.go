package rules

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"
)

// ifHeaderRule keeps actions out of the headers of if statements, where a reader who scans for the condition misses
// them. It also covers tests.
func ifHeaderRule(t *tree) (violations []string) {
	for _, s := range t.sources {
		if s.generated {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if statement, ok := n.(*ast.IfStmt); ok && hidesAction(statement) {
				violations = append(violations, t.at(n)+": the condition does not use the statement before it: give that its own line")
			}
			return true
		})
	}
	return violations
}

// hidesAction reports whether the header of an if holds a statement whose result the condition does not use.
func hidesAction(s *ast.IfStmt) bool {
	var results []ast.Expr
	switch init := s.Init.(type) {
	case nil:
		return false
	case *ast.AssignStmt:
		results = init.Lhs
	case *ast.IncDecStmt:
		results = []ast.Expr{init.X}
	}
	return !slices.ContainsFunc(results, func(result ast.Expr) bool { return mentions(s.Cond, types.ExprString(result)) })
}

// mentions reports whether an expression has a part with the given text. The name of a field is not such a part.
func mentions(e ast.Expr, text string) (found bool) {
	ast.Inspect(e, func(n ast.Node) bool {
		part, ok := n.(ast.Expr)
		if ok && types.ExprString(part) == text {
			found = true
		}
		if selector, ok := n.(*ast.SelectorExpr); ok {
			found = found || mentions(selector.X, text)
			return false
		}
		return !found
	})
	return found
}

func TestIfHeadersHoldOnlyWhatTheyTest(t *testing.T) {
	with := func(header string) map[string]string {
		return map[string]string{"a/a_test.go": "package p\n\nfunc f() {\n" + header + " {\n}\n}\n"}
	}
	const want = "its own line"
	checkRule(t, ifHeaderRule, []ruleCase{
		{"no statement", with("if err != nil"), ""},
		{"a tested result", with("if v, err := g(); err != nil"), ""},
		{"a tested field", with("if s.count++; s.count > 3"), ""},
		{"a result's method", with("if v := g(); v.Valid()"), ""},
		{"an assignment", with("if is = !distinct; err != nil"), want},
		{"a declaration", with("if n := len(items); items != nil"), want},
		{"a field of the same name", with("if done = true; job.done"), want},
		{"a call", with("if s.send(); s.status == 500"), want},
		{"after else", with("if a {\n} else if count++; b"), want},
	})
}
