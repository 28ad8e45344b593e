package rules

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"testing"
)

var scanReason = regexp.MustCompile(`(?m)^(Guard|Later pass|Harmless): `)

// scanRule makes a function that scans in a transaction account for the record that the scan misses. Preconditions cover
// only the records that were read, so another may be inserted before the commit, or be absent from a stale view.
//
// It follows a transaction named tx into the functions of the same package that scan their record.Reader.
func scanRule(t *tree) (violations []string) {
	packages := map[string][]source{}
	for _, s := range t.code() {
		if isService(s.dir) || s.dir == "api/framework/service" {
			packages[s.dir] = append(packages[s.dir], s)
		}
	}
	for _, sources := range packages {
		scanners := scannersIn(sources)
		eachFunction(sources, func(s source, fn *ast.FuncDecl) {
			explained := slices.ContainsFunc(s.file.Comments, func(c *ast.CommentGroup) bool {
				return (c == fn.Doc || fn.Pos() < c.Pos() && c.Pos() < fn.End()) && scanReason.MatchString(c.Text())
			})
			if !explained && scans(fn, scanners, "tx", "tx.Untracked()") {
				violations = append(violations, t.at(fn)+" "+fn.Name.Name+
					` scans in a transaction: start a comment with "Guard:", "Later pass:" or "Harmless:"`)
			}
		})
	}
	slices.Sort(violations)
	return violations
}

func eachFunction(sources []source, visit func(source, *ast.FuncDecl)) {
	for _, s := range sources {
		for _, declaration := range s.file.Decls {
			if fn, ok := declaration.(*ast.FuncDecl); ok {
				visit(s, fn)
			}
		}
	}
}

// scannersIn returns the names of the functions that scan a record.Reader which they receive, directly or through others.
func scannersIn(sources []source) map[string]bool {
	scanners := map[string]bool{"Scan": true, "ScanFrom": true, "All": true}
	for known := 0; known < len(scanners); {
		known = len(scanners)
		eachFunction(sources, func(_ source, fn *ast.FuncDecl) {
			for _, p := range fn.Type.Params.List {
				if types.ExprString(p.Type) == "record.Reader" && len(p.Names) > 0 && scans(fn, scanners, p.Names[0].Name) {
					scanners[fn.Name.Name] = true
				}
			}
		})
	}
	return scanners
}

// scans reports whether fn calls a scanner with one of the readers as its receiver or as an argument.
func scans(fn *ast.FuncDecl, scanners map[string]bool, readers ...string) (found bool) {
	isReader := func(e ast.Expr) bool { return slices.Contains(readers, types.ExprString(e)) }
	ast.Inspect(fn, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		switch callee := call.Fun.(type) {
		case *ast.Ident:
			found = found || scanners[callee.Name] && slices.ContainsFunc(call.Args, isReader)
		case *ast.SelectorExpr:
			found = found || scanners[callee.Sel.Name] && (isReader(callee.X) || slices.ContainsFunc(call.Args, isReader))
		}
		return !found
	})
	return found
}

func TestScansInTransactionsAreExplained(t *testing.T) {
	with := func(body string) map[string]string {
		return map[string]string{"api/services/p/a.go": "package p\n\nfunc f(tx *txn.Tx) {\n" + body + "\n}\n\n" +
			"func count(r record.Reader) { list(r) }\n\nfunc list(r record.Reader) { r.Scan() }\n"}
	}
	checkRule(t, scanRule, []ruleCase{
		{"a read", with("tx.Get()"), ""},
		{"a scan", with("tx.Scan()"), "f scans in a transaction"},
		{"through functions", with("count(tx.Untracked())"), "f scans in a transaction"},
		{"with a guard", with("tx.Scan() // Guard: every insert advances the counter."), ""},
	})
}
