package main

import (
	"os"
	"testing"
)

func TestReadmeHasThePublishedFigures(t *testing.T) {
	tables := map[string]string{}
	for _, path := range []string{pagePath, readmePath} {
		text, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		for _, region := range regionPattern.FindAllStringSubmatch(string(text), -1) {
			tables[region[1]] = region[2]
		}
	}
	if want := "\n\n" + headline(tables["distances"]) + "\n\n"; tables["headline"] != want {
		t.Errorf("the README has%sbut the benchmarks have%s", tables["headline"], want)
	}
}
