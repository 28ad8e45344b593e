package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// expensivePackage is a package that takes long to link. Go also compiles Pebble's generic code again in every package
// that can reach it.
type expensivePackage struct {
	name, path string
	// maxPrograms is the number of test programs that may link it.
	maxPrograms int
}

var (
	wholeServer = expensivePackage{"the whole server", module + "/api", 7}
	pebble      = expensivePackage{"Pebble", "github.com/cockroachdb/pebble/v2", 28}
	bleve       = expensivePackage{"Bleve", "github.com/blevesearch/bleve/v2", 30}
)

// importGraph holds the imports of the main module's packages, by import path. It includes the files of every platform
// and build tag.
type importGraph struct {
	code map[string][]string
	// tests has an entry for each package with a test file.
	tests map[string][]string
}

func importGraphOf(t *tree) importGraph {
	var otherModules []string
	for _, name := range t.names {
		if dir, ok := strings.CutSuffix(name, "/go.mod"); ok {
			otherModules = append(otherModules, dir)
		}
	}
	g := importGraph{code: map[string][]string{}, tests: map[string][]string{}}
	for _, s := range t.sources {
		if within(s.dir, otherModules...) {
			continue
		}
		var paths []string
		for _, spec := range s.file.Imports {
			paths = append(paths, strings.Trim(spec.Path.Value, `"`))
		}
		edges, from := g.code, module+"/"+s.dir
		if s.test {
			edges = g.tests
		}
		edges[from] = append(edges[from], paths...)
	}
	return g
}

// chain describes a shortest chain of imports from a package to a target, or returns "" if there is none. extra lists
// further imports of that package, such as those of its tests.
func (g importGraph) chain(from string, extra []string, target string) string {
	chains := map[string]string{from: strings.TrimPrefix(from, module+"/")}
	for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
		importer := queue[0]
		if importer == target {
			return chains[target]
		}
		imported := g.code[importer]
		if importer == from {
			imported = slices.Concat(imported, extra)
		}
		for _, path := range imported {
			if chains[path] == "" {
				chains[path] = chains[importer] + " -> " + strings.TrimPrefix(path, module+"/")
				queue = append(queue, path)
			}
		}
	}
	return ""
}

// testProgramRule limits the test programs that link an expensive package, because each of them costs seconds in every
// run of the tests.
func testProgramRule(t *tree) (violations []string) {
	g := importGraphOf(t)
	for _, p := range []expensivePackage{wholeServer, pebble, bleve} {
		var chains []string
		for _, tested := range slices.Sorted(maps.Keys(g.tests)) {
			if chain := g.chain(tested, g.tests[tested], p.path); chain != "" {
				chains = append(chains, chain)
			}
		}
		if len(chains) > p.maxPrograms {
			violations = append(violations, fmt.Sprintf(
				"%d test programs link %s, and at most %d may: cut an import, or move the tests into one of the others\n%s",
				len(chains), p.name, p.maxPrograms, strings.Join(chains, "\n")))
		}
	}
	return violations
}

// importingFile returns the text of a file with one import.
func importingFile(path string) string { return fmt.Sprintf("package p\n\nimport _ %q\n", path) }

func TestFewTestProgramsLinkExpensivePackages(t *testing.T) {
	// linking returns as many programs as may link p, each through the package lib, and one more file.
	linking := func(p expensivePackage, name, text string) map[string]string {
		files := map[string]string{"lib/a.go": importingFile(p.path), "other/go.mod": "", name: text}
		for i := range p.maxPrograms {
			files[fmt.Sprintf("p%d/a_test.go", i)] = importingFile("vertebra/lib")
		}
		return files
	}
	user := importingFile("vertebra/lib")
	checkRule(t, testProgramRule, []ruleCase{
		{"a package without tests", linking(pebble, "new/a.go", user), ""},
		{"another module", linking(pebble, "other/a_test.go", user), ""},
		{"the imports of another package's tests", linking(pebble, "new/a_test.go", importingFile("vertebra/p0")), ""},
		{"the server", linking(wholeServer, "new/a_test.go", user), "new -> lib -> api"},
		{"the server's own test", linking(wholeServer, "api/a_test.go", "package api\n"), "8 test programs link"},
		{"Pebble", linking(pebble, "new/a_test.go", user), "new -> lib -> " + pebble.path},
		{"Bleve, through the tested code", linking(bleve, "lib/a_test.go", "package p\n"), "\nlib -> " + bleve.path},
	})
}

// storeRule checks that the server, the framework and the services reach neither store, even through other packages.
func storeRule(t *tree) (violations []string) {
	g := importGraphOf(t)
	for _, path := range slices.Sorted(maps.Keys(g.code)) {
		if !within(path, module+"/api/server", module+"/api/framework", module+"/api/services") {
			continue
		}
		for _, p := range []expensivePackage{pebble, bleve} {
			if chain := g.chain(path, nil, p.path); chain != "" {
				violations = append(violations, chain+": import a leaf such as cluster/base, or move the code to api/adapter")
			}
		}
	}
	return violations
}

func TestServerLinksNoStore(t *testing.T) {
	withNode := func(name string) map[string]string {
		return map[string]string{"cluster/a.go": importingFile(pebble.path), name: importingFile("vertebra/cluster")}
	}
	checkRule(t, storeRule, []ruleCase{
		{"the adapter", withNode("api/adapter/a.go"), ""},
		{"a test", withNode("api/server/edge/a_test.go"), ""},
		{"the edge", withNode("api/server/edge/a.go"), "api/server/edge -> cluster -> " + pebble.path},
	})
}
