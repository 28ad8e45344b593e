package rules

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// sleepRule reports the pauses that a test makes in real time. A pause is time.Sleep, or a wait for nothing but a timer
// or a ticker.
//
// Three kinds of pause are allowed. One inside a testing/synctest bubble takes no real time. One in a loop that ends on
// a condition is the interval of a poll, so the test's result does not depend on its length. A benchmark measures real
// time. To tell which code runs outside bubbles, the rule follows references by name from each test function. Names
// are not always unique, so the rule also skips a function whose comment says that it "pauses only in simulated time".
func sleepRule(t *tree) (violations []string) {
	packages := map[string]testFunctions{}
	for _, s := range t.sources {
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && (s.test || s.dir == clusterFixture) && f.Body != nil {
				if packages[s.dir] == nil {
					packages[s.dir] = testFunctions{}
				}
				packages[s.dir][f.Name.Name] = append(packages[s.dir][f.Name.Name], f)
			}
		}
	}
	for dir, functions := range packages {
		if within(dir, "cluster") && dir != clusterFixture { // these tests call the fixture through a dot import
			for name, shared := range packages[clusterFixture] {
				functions[name] = append(functions[name], shared...)
			}
		}
		for _, pause := range functions.realPauses() {
			violations = append(violations, t.at(pause)+": a test sleeps: wait for the condition, or use testing/synctest")
		}
	}
	slices.Sort(violations)
	return violations
}

// testFunctions holds the functions and methods of one package's test files, by name.
type testFunctions map[string][]*ast.FuncDecl

// realPauses returns the forbidden pauses that the package's tests can reach outside a bubble.
func (all testFunctions) realPauses() (pauses []ast.Node) {
	starters, reached := all.bubbleStarters(), map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if reached[name] {
			return
		}
		reached[name] = true
		for _, f := range all[name] {
			if strings.Contains(strings.Join(strings.Fields(f.Doc.Text()), " "), "pauses only in simulated time") {
				continue
			}
			timers, locals := timerVariables(f), localNames(f)
			ast.PreorderStack(f.Body, nil, func(n ast.Node, stack []ast.Node) bool {
				if call, ok := n.(*ast.CallExpr); ok && startsBubble(call, starters) {
					return false
				}
				if id, ok := n.(*ast.Ident); ok && all.canReferTo(id, stack, locals) {
					visit(id.Name)
				}
				if isPause(n, stack, timers) && !isInPoll(stack) {
					pauses = append(pauses, n)
				}
				return true
			})
		}
	}
	for name := range all {
		if strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") {
			visit(name)
		}
	}
	return pauses
}

// canReferTo reports whether an identifier may name one of the functions: a selector names a method, and a plain
// identifier names a function unless a local name hides it.
func (all testFunctions) canReferTo(id *ast.Ident, stack []ast.Node, locals map[string]bool) bool {
	selector, ok := stack[len(stack)-1].(*ast.SelectorExpr)
	selected := ok && selector.Sel == id
	if !selected && locals[id.Name] {
		return false
	}
	return slices.ContainsFunc(all[id.Name], func(f *ast.FuncDecl) bool { return (f.Recv != nil) == selected })
}

// localNames returns the names of a function's parameters and variables, and of the fields that it sets in literals.
func localNames(f *ast.FuncDecl) map[string]bool {
	names := map[string]bool{}
	for n := range ast.Preorder(f) {
		var declared []ast.Expr
		switch n := n.(type) {
		case *ast.AssignStmt:
			declared = n.Lhs
		case *ast.RangeStmt:
			declared = []ast.Expr{n.Key, n.Value}
		case *ast.KeyValueExpr:
			declared = []ast.Expr{n.Key}
		case *ast.Field:
			for _, id := range n.Names {
				declared = append(declared, id)
			}
		case *ast.ValueSpec:
			for _, id := range n.Names {
				declared = append(declared, id)
			}
		}
		for _, e := range declared {
			if id, ok := e.(*ast.Ident); ok {
				names[id.Name] = true
			}
		}
	}
	return names
}

// bubbleStarters returns the names of the functions that run a function argument inside a bubble.
func (all testFunctions) bubbleStarters() map[string]bool {
	starters := map[string]bool{}
	for grown := true; grown; {
		grown = false
		for name, functions := range all {
			for _, f := range functions {
				takesFunction := slices.ContainsFunc(f.Type.Params.List, func(p *ast.Field) bool {
					_, ok := p.Type.(*ast.FuncType)
					return ok
				})
				for n := range ast.Preorder(f.Body) {
					if call, ok := n.(*ast.CallExpr); ok && takesFunction && !starters[name] && startsBubble(call, starters) {
						starters[name], grown = true, true
					}
				}
			}
		}
	}
	return starters
}

func startsBubble(call *ast.CallExpr, starters map[string]bool) bool {
	id, ok := call.Fun.(*ast.Ident)
	return isCallOf(call, "synctest", "Test") || ok && starters[id.Name]
}

func isTimeCall(e ast.Expr, names ...string) bool {
	call, ok := e.(*ast.CallExpr)
	return ok && slices.ContainsFunc(names, func(name string) bool { return isCallOf(call, "time", name) })
}

// timerVariables returns the names that a function gives to timers, tickers and their channels.
func timerVariables(f *ast.FuncDecl) map[string]bool {
	names := map[string]bool{}
	for n := range ast.Preorder(f.Body) {
		if assign, ok := n.(*ast.AssignStmt); ok && len(assign.Lhs) == len(assign.Rhs) {
			for i, value := range assign.Rhs {
				if id, ok := assign.Lhs[i].(*ast.Ident); ok && isTimer(value, nil) {
					names[id.Name] = true
				}
			}
		}
	}
	return names
}

// isTimer reports whether an expression is a timer, a ticker or the channel of one.
func isTimer(e ast.Expr, variables map[string]bool) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return variables[e.Name]
	case *ast.SelectorExpr:
		return e.Sel.Name == "C" && isTimer(e.X, variables)
	}
	return isTimeCall(e, "After", "Tick", "NewTimer", "NewTicker")
}

// isPause reports whether a node sleeps, or receives from a timer with nothing else to wait for.
func isPause(n ast.Node, stack []ast.Node, timers map[string]bool) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		return isTimeCall(n, "Sleep")
	case *ast.RangeStmt:
		return isTimer(n.X, timers) && !hasExit(n.Body)
	case *ast.UnaryExpr:
		if n.Op != token.ARROW || !isTimer(n.X, timers) {
			return false
		}
		// In a case of a select, the stack ends with the select's body, the clause and the receive statement.
		if len(stack) >= 3 {
			if clause, ok := stack[len(stack)-2].(*ast.CommClause); ok && clause.Comm == stack[len(stack)-1] {
				return len(stack[len(stack)-3].(*ast.BlockStmt).List) == 1
			}
		}
		return true
	}
	return false
}

// isInPoll reports whether the innermost loop around a node, within the same function, ends on a condition.
func isInPoll(stack []ast.Node) bool {
	for _, n := range slices.Backward(stack) {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.ForStmt:
			return n.Cond != nil && !onlyCounts(n) || hasExit(n.Body)
		case *ast.RangeStmt:
			return hasExit(n.Body)
		}
	}
	return false
}

// onlyCounts reports whether a loop steps a counter and has no condition but one comparison.
func onlyCounts(loop *ast.ForStmt) bool {
	_, steps := loop.Post.(*ast.IncDecStmt)
	condition, binary := loop.Cond.(*ast.BinaryExpr)
	return steps && binary && condition.Op != token.LAND && condition.Op != token.LOR
}

// hasExit reports whether the body of a loop has a return or a break.
func hasExit(body *ast.BlockStmt) (found bool) {
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.ReturnStmt:
			found = true
		case *ast.BranchStmt:
			found = found || n.Tok == token.BREAK
		}
		return true
	})
	return found
}

func TestNoTestSleeps(t *testing.T) {
	file := func(text string) map[string]string { return map[string]string{"a/a_test.go": "package a\n\n" + text} }
	test := func(body string) map[string]string { return file("func TestA(t *testing.T) {\n" + body + "\n}\n") }
	const pause, sleeps = "func pause() { <-time.After(1) }\n", "a test sleeps"
	checkRule(t, sleepRule, []ruleCase{
		{"product code", map[string]string{"a/a.go": "package a\n\nfunc TestA() { time.Sleep(1) }\n"}, ""},
		{"benchmark", file("func BenchmarkA() { pause() }\n" + pause), ""},
		{"bubble", test("synctest.Test(t, func(t *testing.T) { time.Sleep(1) })"), ""},
		{"bubble of a rig", file("func TestA() { rig(func() { pause() }) }\nfunc rig(f func()) { synctest.Test(t, f) }\n" + pause), ""},
		{"deadline", test("select {\ncase <-done:\ncase <-time.After(1):\n}"), ""},
		{"poll", test("for !ready() { <-time.After(1) }"), ""},
		{"poll with a ticker", test("for range time.Tick(1) { if ready() { break } }"), ""},
		{"hidden by a variable", file("func TestA() { pause := 1; use(pause) }\n" + pause), ""},
		{"documented", file("func TestA() { pause() }\n// pause pauses only in simulated time.\n" + pause), ""},
		{"Sleep", test("time.Sleep(1)"), sleeps},
		{"After", test("<-time.After(1)"), sleeps},
		{"Tick", test("<-time.Tick(1)"), sleeps},
		{"timer", test("timer := time.NewTimer(1)\n<-timer.C"), sleeps},
		{"select with one case", test("select {\ncase <-time.After(1):\n}"), sleeps},
		{"counted loop", test("for i := 0; i < 9; i++ { <-time.After(1) }"), sleeps},
		{"beside a bubble", test("synctest.Test(t, f)\n<-time.After(1)"), sleeps},
		{"in another function", file("func TestA() { pause() }\n" + pause), sleeps},
		{"in the cluster's fixture", map[string]string{
			"cluster/a_test.go":        "package a\n\nfunc TestA() { Rest() }\n",
			"cluster/clustertest/a.go": "package a\n\nfunc Rest() { time.Sleep(1) }\n",
		}, sleeps},
		{"in a method", file("func TestA() { r.pause() }\nfunc (rig) pause() { time.Sleep(1) }\n"), sleeps},
	})
}
