package notices

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"vertebra/lab/testenv"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the notices that the program prints")

const repository = "../.."

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

func TestEveryLicenceIsAllowed(t *testing.T) {
	testenv.RequireLong(t)
	read(t, repository, "go.mod") // a new module invalidates the cached result
	modules, err := Modules(repository, "-test", "./...")
	must(t, err)
	must(t, Check(modules))
}

func TestNoticesAreCurrent(t *testing.T) {
	const file = repository + "/cmd/vertebra/licences/modules.txt"
	must(t, testenv.DependOn("vertebra/cmd/vertebra"))
	modules, err := Modules(repository, "./cmd/vertebra")
	must(t, err)
	own := Module{Path: "Vertebra", Files: map[string]string{"LICENSE": read(t, repository, "LICENSE")}}
	want := Format(append([]Module{own}, modules...))
	if *rewrite {
		must(t, os.WriteFile(file, []byte(want), 0o644))
	}
	if read(t, file) != want {
		t.Error("the notices are outdated: run go test ./lab/notices -rewrite")
	}
}

func TestAddedModuleIsChecked(t *testing.T) {
	const gpl = `This program is free software: you can redistribute it and/or modify it under the terms of the GNU General
Public License as published by the Free Software Foundation, either version 3 of the License, or (at your option) any
later version.`
	mit := read(t, repository, "LICENSE")
	for _, tc := range []struct {
		name, want string
		files      map[string]string
	}{
		{"MIT", "", map[string]string{"LICENSE": mit}},
		{"GPL", "the licence GPL", map[string]string{"COPYING.txt": gpl}},
		{"AGPL", "the licence AGPL", map[string]string{"LICENSE": strings.Replace(gpl, "GNU", "GNU Affero", 1)}},
		{"GPL in one package", "the licence GPL", map[string]string{"LICENSE": mit, "used/Licence.md": gpl}},
		{"unknown terms", "known licence", map[string]string{"LICENSE": "For evaluation only."}},
		{"no terms", "no licence", map[string]string{"NOTICE": "Copyright the authors"}},
	} {
		tree := fstest.MapFS{
			"go.mod":           {Data: []byte("module app\nrequire example.com/dep v1.0.0\nreplace example.com/dep => ./dep\n")},
			"app.go":           {Data: []byte("package app")},
			"app_darwin.go":    {Data: []byte(`package app; import _ "example.com/dep/used"`)},
			"dep/go.mod":       {Data: []byte("module example.com/dep")},
			"dep/used/used.go": {Data: []byte("package used")},
		}
		for name, text := range tc.files {
			tree["dep/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		dir := t.TempDir()
		must(t, os.CopyFS(dir, tree))
		modules, err := Modules(dir, ".")
		must(t, err)
		err = Check(modules)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
		}
	}
}
