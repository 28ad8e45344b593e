package planted

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

var simulated = flag.Duration("simulated", 0, "have the simulator look for each planted bug, for so much real time at most")

// switchName is the environment variable that enables one bug in the combined build.
const switchName = "VERTEBRA_PLANTED"

// switched returns sources that contain every bug behind a switch, which saves a build per bug. Each affected function
// starts with a conditional, edited copy of its body.
func switched(t *testing.T, all []plant) map[string]string {
	type insertion struct {
		at   int
		text string
	}
	texts, insertions := map[string]string{}, map[string][]insertion{}
	for _, p := range all {
		for name, mutated := range mutate(t, p.edits) {
			original, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(name)))
			if err != nil {
				t.Fatal(err)
			}
			text := string(original)
			file, before := functions(t, name, text)
			_, after := functions(t, name, mutated)
			changed := 0
			for i, f := range before {
				body := source(mutated, after[i].Body)
				if body == source(text, f.Body) {
					continue
				}
				call := "func() " + body + "()\nreturn"
				if f.Type.Results != nil {
					call = "return func() " + source(text, f.Type.Results) + " " + body + "()"
				}
				insertions[name] = append(insertions[name], insertion{int(f.Body.Lbrace), fmt.Sprintf("\nif plantedBug == %q {\n%s\n}\n", p.name, call)})
				changed++
			}
			if changed == 0 {
				t.Errorf("%s: the edit of %s is in no function", p.name, name)
			}
			texts[name] = text
			texts[path.Join(path.Dir(name), "planted_bug.go")] = fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar plantedBug = os.Getenv(%q)\n", file.Name, switchName)
		}
	}
	for name, list := range insertions {
		slices.SortFunc(list, func(a, b insertion) int { return b.at - a.at }) // backwards, so offsets stay valid
		for _, in := range list {
			texts[name] = texts[name][:in.at] + in.text + texts[name][in.at:]
		}
	}
	return texts
}

// functions parses a file and lists its functions. Positions are byte offsets plus one.
func functions(t *testing.T, name, text string) (file *ast.File, all []*ast.FuncDecl) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, text, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range file.Decls {
		if f, is := d.(*ast.FuncDecl); is {
			all = append(all, f)
		}
	}
	return file, all
}

// source is the text of a node of a file that functions has parsed.
func source(text string, n ast.Node) string { return text[n.Pos()-1 : n.End()-1] }

// All bugs fit into one build.
func TestPlantsFitTogether(t *testing.T) {
	for name, text := range switched(t, plants()) {
		functions(t, name, text)
	}
}

// The simulator runs one seed after the other with each bug, until a run fails. The same seeds pass without a bug.
func TestSimulatorFindsPlantedBugs(t *testing.T) {
	if *simulated == 0 {
		t.Skip("takes up to hours: say with -simulated how long each bug is looked for")
	}
	binary := filepath.Join(t.TempDir(), "simulation")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-tags", "simulation", "-ldflags=-checklinkname=0",
		"-overlay", overlay(t, switched(t, plants())), "-o", binary, "./lab/simulation")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	run := func(t *testing.T, bug string, arguments ...string) (string, error) {
		command := exec.CommandContext(t.Context(), binary, arguments...)
		command.Env = append(os.Environ(), switchName+"="+bug)
		out, err := command.CombinedOutput()
		return string(out), err
	}
	found := regexp.MustCompile(`FOUND in (\S+), (.*)`)
	passes := map[string]bool{} // seeds, without a bug
	for _, p := range plants() {
		t.Run(p.name, func(t *testing.T) {
			out, _ := run(t, p.name, "-test.run=^TestCampaign$", "-campaign", simulated.String(), "-first", "-storms", "-for=1m",
				"-known=false", "-seed=1", "-nodes", strconv.Itoa(cmp.Or(p.nodes, 3)), "-out", t.TempDir(), "-leases="+strconv.FormatBool(p.leases),
				"-shards", strconv.Itoa(p.shards), "-splits="+strconv.FormatBool(p.splits), "-backups="+strconv.FormatBool(p.backups))
			first := found.FindStringSubmatch(out)
			if first == nil {
				t.Fatalf("not found:\n%s", out)
			}
			seed := fmt.Sprint(filepath.Base(first[1]), map[bool]string{true: " with splits"}[p.splits], map[bool]string{true: " with backups"}[p.backups])
			t.Logf("found with %s %s", seed, first[2])
			if passes[seed] {
				return
			}
			if out, err := run(t, "", "-test.run=^TestFaults$", "-plan", filepath.Join(first[1], "plan.json")); err != nil {
				t.Fatalf("%s fails without the bug too:\n%s", seed, out)
			}
			passes[seed] = true
		})
	}
}
