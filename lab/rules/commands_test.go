package rules

import (
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// commandReference is generated from the program, so it lists every command that ships.
const commandReference = "docs/reference/commands.md"

var (
	// commandHeading matches a command's heading in commandReference. Other headings begin with a capital.
	commandHeading = regexp.MustCompile(`(?m)^###? ([a-z].*)$`)
	// ciBenchmark matches a line of .ci/run that runs a benchmark.
	ciBenchmark = regexp.MustCompile(`(?m)^ +(?:"\$\w+" )?(bench .*)$`)
)

// commandsAreRun finds commands that neither a test nor a step of CI runs, so that they could break unnoticed. A test
// counts if one of its strings, or a series of them, begins with the command's whole name.
func commandsAreRun(t *tree) (violations []string) {
	var commands, invocations []string
	for _, heading := range commandHeading.FindAllStringSubmatch(t.files[commandReference], -1) {
		commands = append(commands, heading[1])
	}
	for _, line := range ciBenchmark.FindAllStringSubmatch(t.files[".ci/run"], -1) {
		invocations = append(invocations, line[1])
	}
	for _, s := range t.sources {
		// The tests of lab/deploy need tools that a machine may lack.
		if s.test && (within(s.dir, "cmd") || s.dir == "lab/system") {
			invocations = append(invocations, argumentLists(s.file)...)
		}
	}
	for _, command := range commands {
		hasPrefix := func(words string) bool { return strings.HasPrefix(words, command+" ") }
		isGroup := slices.ContainsFunc(commands, hasPrefix)
		isRun := slices.Contains(invocations, command) || slices.ContainsFunc(invocations, hasPrefix)
		if !isGroup && !isRun {
			violations = append(violations,
				fmt.Sprintf("%s: no test and no step of .ci/run runs %q", commandReference, "vertebra "+command))
		}
	}
	return violations
}

// argumentLists returns each string literal of a file, joined to the literals that follow it in a call or a list.
func argumentLists(file *ast.File) (lists []string) {
	for node := range ast.Preorder(file) {
		var items []ast.Expr
		switch node := node.(type) {
		case *ast.CallExpr:
			items = node.Args
		case *ast.CompositeLit:
			items = node.Elts
		case *ast.BinaryExpr:
			items = []ast.Expr{node.X}
		case *ast.KeyValueExpr:
			items = []ast.Expr{node.Key}
		}
		following := ""
		for _, item := range slices.Backward(items) {
			literal, ok := item.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING {
				following = ""
				continue
			}
			text, _ := strconv.Unquote(literal.Value) // the parser has checked it
			following = strings.TrimSpace(text + " " + following)
			lists = append(lists, following)
		}
	}
	return lists
}

func TestEveryCommandIsRun(t *testing.T) {
	with := func(test, step string) map[string]string {
		return map[string]string{
			commandReference:       "## Shared flags\n## bench\n### bench idle\n",
			"lab/system/a_test.go": "package system\n\nfunc TestA() {\n" + test + "\n}\n",
			".ci/run":              step,
		}
	}
	const unrun = `runs "vertebra bench idle"`
	checkRule(t, commandsAreRun, []ruleCase{
		{"arguments", with(`run(t, "bench", "idle", flag)`, ""), ""},
		{"a table", with(`_ = map[string]int{"bench idle --for 1s": 0}`, ""), ""},
		{"a step", with("", "  bench idle --for 1s\n"), ""},
		{"no test", with("", ""), unrun},
		{"another command", with(`run("bench", "idler")`, ""), unrun},
		{"comments", with("// bench idle", "  # bench idle\n"), unrun},
	})
}
