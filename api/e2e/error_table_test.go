package e2e

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"vertebra/api"
)

// Every exported error of the packages below the edge must have an entry in the error table.
func TestEveryErrorIsMapped(t *testing.T) {
	t.Parallel()
	rows := map[string]bool{}
	for _, r := range api.Declared().Errors() {
		if rows[r.Name] {
			t.Errorf("%s has two rows", r.Name)
		}
		rows[r.Name] = true
	}
	// A Failure is the output of the table. The others only send a request to another replica or shard.
	unmapped := []string{
		"api.Failure", "cluster.ErrNotLeader", "cluster.ErrNoReplica", "cluster.ErrUnknownPremise", "cluster.ErrMoved",
	}
	found := 0
	for dir, pkg := range map[string]string{
		"server/edge":            "api",
		"framework/access":       "access",
		"server/audit":           "audit",
		"fhir":                   "fhir",
		"services/demographics":  "demographics",
		"framework/people":       "people",
		"services/summaries":     "summaries",
		"services/mailboxes":     "mailboxes",
		"services/pointers":      "pointers",
		"services/preferences":   "preferences",
		"framework/ordering":     "ordering",
		"framework/txn":          "txn",
		"services/deidentify":    "deidentify",
		"framework/alias":        "alias",
		"services/immunisations": "immunisations",
		"services/patientrecord": "patientrecord",
		"services/newborn":       "newborn",
		"services/registration":  "registration",
		"services/implants":      "implants",
		"services/results":       "results",
		"services/invitations":   "invitations",
		"services/deaths":        "deaths",
		"services/identity":      "identity",
		"services/batchtrace":    "batchtrace",
		"services/referrals":     "referrals",
		"services/referrals/dos": "dos",
		"services/proxies":       "proxies",
		"services/quality":       "quality",
		"services/recall":        "recall",
		"services/submissions":   "submissions",
		"../cluster":             "cluster",
		"../cluster/base":        "cluster",
		"../cluster/jobs/jobapi": "cluster",
		"../index":               "index",
		"../storage/record":      "record",
	} {
		for _, name := range exportedErrors(t, "../"+dir) {
			found++
			if full := pkg + "." + name; !rows[full] && !slices.Contains(unmapped, full) {
				t.Errorf("%s has no row", full)
			}
		}
	}
	if found < 30 {
		t.Errorf("only %d errors found: is this test looking in the right place?", found)
	}
}

// exportedErrors returns the names of a package's exported error values, those
// named Err..., and error types, those with an Error method.
func exportedErrors(t *testing.T, dir string) []string {
	t.Helper()
	names := map[string]bool{}
	entries, err := fs.Glob(os.DirFS(dir), "*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		if strings.HasSuffix(entry, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), dir+"/"+entry, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			noteErrors(d, names)
		}
	}
	return slices.Sorted(maps.Keys(names))
}

func noteErrors(d ast.Decl, names map[string]bool) {
	switch d := d.(type) {
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			value, ok := spec.(*ast.ValueSpec)
			if !ok || d.Tok != token.VAR {
				continue
			}
			for _, name := range value.Names {
				if rest, ok := strings.CutPrefix(name.Name, "Err"); ok && ast.IsExported(rest) {
					names[name.Name] = true
				}
			}
		}
	case *ast.FuncDecl:
		if d.Name.Name != "Error" || d.Recv == nil {
			return
		}
		receiver := d.Recv.List[0].Type
		if star, ok := receiver.(*ast.StarExpr); ok {
			receiver = star.X
		}
		if name, ok := receiver.(*ast.Ident); ok && name.IsExported() {
			names[name.Name] = true
		}
	}
}
