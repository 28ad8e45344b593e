package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestPublishingOneSection(t *testing.T) {
	page, err := os.ReadFile("../../" + pagePath)
	if err != nil {
		t.Fatal(err)
	}
	const clean = "vertebra v7.0.0 0123456789ab 2030-01-01T00:00:00Z\ngo2.1.3 linux/amd64\n"
	publish := func(version, section string) (string, error) {
		r := newResults(fstest.MapFS{
			"version.txt":        {Data: []byte(version)},
			"repair/repair.json": {Data: []byte(`[{"name":"a new step","seconds":2}]`)},
		})
		filled, err := fill(string(page), r.tables(string(page), []string{section}))
		if err != nil {
			t.Fatal(err)
		}
		return filled, r.err
	}

	filled, err := publish(clean, "repair")
	if err != nil {
		t.Fatal(err)
	}
	var added []string
	for line := range strings.Lines(filled) {
		if !strings.Contains(string(page), line) {
			added = append(added, line)
		}
	}
	const build = "| `repair` | 7.0.0 | 01234567 | 2.1.3 |\n"
	if len(added) != 2 || !strings.HasPrefix(added[0], "| a new step |") || added[1] != build {
		t.Errorf("the new lines are %q, want the repair's step and its build", added)
	}
	for _, region := range regionPattern.FindAllStringSubmatch(string(page), -1) {
		changes := region[1] == "repair" || region[1] == buildsTable
		if strings.Contains(filled, region[0]) == changes {
			t.Errorf("the table %s: want a change: %t", region[1], changes)
		}
	}

	if _, err := publish(strings.Replace(clean, " 2030", " (modified) 2030", 1), "repair"); err == nil {
		t.Error("the figures of uncommitted changes were accepted")
	}
	if _, err := publish(clean, "repairs"); err == nil {
		t.Error("an unknown section was accepted")
	}
}
