package system

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// metric describes a family of Prometheus series.
type metric struct {
	kind, help string
	labels     []string // sorted
}

// declaredMetrics returns the node's metrics by name. It reads the source, because a running node exports many of them
// only after an event. checkExportedMetrics compares the result with a real node.
func declaredMetrics(t *testing.T) map[string]metric {
	t.Helper()
	metrics := map[string]metric{}
	for _, dir := range []string{"../../api", "../../cluster", "../../consensus", "../../storage", "../../index", "../../cmd/vertebra/node"} {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			if err != nil || !bytes.Contains(source, []byte("prometheus.New")) {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
			if err == nil {
				maps.Copy(metrics, metricsIn(t, file))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return metrics
}

// metricsIn finds a file's metrics. A declaration is the innermost call or assignment around a metric's name, together
// with the local functions and label lists that it uses. Its strings are the name, the help text and the labels.
func metricsIn(t *testing.T, file *ast.File) map[string]metric {
	metrics, locals := map[string]metric{}, map[string]ast.Node{}
	ast.PreorderStack(file, nil, func(n ast.Node, stack []ast.Node) bool {
		if assignment, ok := n.(*ast.AssignStmt); ok {
			switch value := assignment.Rhs[0].(type) {
			case *ast.FuncLit, *ast.CompositeLit:
				locals[identifier(assignment.Lhs[0])] = value
				delete(locals, "")
			}
		}
		name := stringValue(n)
		if !strings.HasPrefix(name, "vertebra_") {
			return true
		}
		m := describeMetric(name, enclosingDeclaration(stack, locals))
		if m.help == "" {
			t.Errorf("%s has no help text beside its name", name)
		}
		metrics[name] = m
		return true
	})
	return metrics
}

func enclosingDeclaration(stack []ast.Node, locals map[string]ast.Node) []ast.Node {
	for _, n := range slices.Backward(stack) {
		switch n := n.(type) {
		case *ast.AssignStmt:
			return []ast.Node{n}
		case *ast.CallExpr:
			parts := []ast.Node{n}
			for _, used := range append([]ast.Expr{n.Fun}, n.Args...) {
				if local := locals[identifier(used)]; local != nil {
					parts = append(parts, local)
				}
			}
			return parts
		}
	}
	return nil
}

func describeMetric(name string, declaration []ast.Node) metric {
	m := metric{kind: "gauge"} // a bare descriptor has no type, so go by the naming convention
	if strings.HasSuffix(name, "_total") {
		m.kind = "counter"
	}
	for _, part := range declaration {
		for n := range ast.Preorder(part) {
			if kind, ok := strings.CutSuffix(identifier(n), "Opts"); ok {
				m.kind = strings.ToLower(kind)
			}
			if text := stringValue(n); strings.Contains(text, " ") {
				m.help += text
			} else if text != "" && text != name {
				m.labels = append(m.labels, text)
			}
		}
	}
	slices.Sort(m.labels)
	return m
}

// identifier returns the name of n, or "" if n is not an identifier.
func identifier(n ast.Node) string {
	if id, ok := n.(*ast.Ident); ok {
		return id.Name
	}
	return ""
}

// stringValue returns the value of n, or "" if n is not a string literal.
func stringValue(n ast.Node) (value string) {
	if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		value, _ = strconv.Unquote(literal.Value) // the parser has checked it
	}
	return value
}

func metricsReference(metrics map[string]metric) string {
	var page strings.Builder
	page.WriteString("# Metrics\n\n" +
		"The admin port serves these metrics at `/metrics`, beside the standard ones of the Go runtime and the process.\n" +
		"Some appear only after their first event. [Monitoring](../operations/monitoring.md) explains which to watch.\n")
	var current string
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		if group := strings.Split(name, "_")[1]; group != current {
			current = group
			fmt.Fprintf(&page, "\n## %s\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n", group)
		}
		m := metrics[name]
		fmt.Fprintf(&page, "| `%s` | %s | %s | %s |\n", name, m.kind, strings.Join(m.labels, ", "), escapeMarkdown(m.help))
	}
	return page.String()
}

// checkExportedMetrics checks that the reference has each metric of a node's /metrics, with its type, help and labels.
func checkExportedMetrics(t *testing.T, page string) {
	t.Helper()
	declared, label := declaredMetrics(t), regexp.MustCompile(`(\w+)="`)
	families := regexp.MustCompile(`# HELP (vertebra_\w+) (.*)\n# TYPE \w+ (\w+)\n(.*)`).FindAllStringSubmatch(page, -1)
	if len(families) < 30 {
		t.Errorf("the node exports only %d metrics", len(families))
	}
	for _, family := range families {
		got, want := metric{help: family[2], kind: family[3]}, declared[family[1]]
		for _, match := range label.FindAllStringSubmatch(family[4], -1) {
			if match[1] != "le" {
				got.labels = append(got.labels, match[1])
			}
		}
		if got.help != want.help || got.kind != want.kind || !slices.Equal(got.labels, want.labels) {
			t.Errorf("%s: the node exports %+v, but the reference has %+v", family[1], got, want)
		}
	}
}
