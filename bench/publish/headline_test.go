package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

func TestReadmeHasThePublishedFigures(t *testing.T) {
	tables := map[string]string{}
	for _, path := range []string{pagePath, readmePath} {
		text, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		for _, region := range regionPattern.FindAllStringSubmatch(string(text), -1) {
			if region[1] == "headline" {
				tables[path] = region[2]
			}
		}
	}
	if tables[readmePath] != tables[pagePath] {
		t.Errorf("the README has%sbut the benchmarks have%s", tables[readmePath], tables[pagePath])
	}
}

func TestHeadlineFiguresAppearOnce(t *testing.T) {
	r := newResults(fstest.MapFS{"distances.json": {Data: []byte(`{"systems":[{"linearizable":true,"latencies":[
		{"kind":"read","centre":"dc3","requests":1000,"p50_ms":1,"p99_ms":2},
		{"kind":"write","centre":"dc3","requests":400,"p50_ms":90}],"losses":[
		{"lost":"dc3","centre":"dc1"},
		{"lost":"dc1-dc3","centre":"dc2"},
		{"lost":"dc1-dc3","centre":"dc3","unchanged_reads":{"resumed":true,"seconds":0.2},
		"changed_reads":{"resumed":true,"seconds":0.3}},
		{"lost":"dc1","centre":"dc2","unchanged_reads":{"resumed":true,"seconds":0.005,"failures":{"503":2}},
		"writes":{"resumed":true,"seconds":0.7}},
		{"lost":"dc1","centre":"dc3","unchanged_reads":{"resumed":true,"seconds":0.012},"writes":{"resumed":true,"seconds":0.6}}]},
		{"losses":[{"lost":"dc3","centre":"dc1"},{"lost":"dc1","centre":"dc2"},{"lost":"dc1-dc3","centre":"dc3"}]}]}`)}})
	headline, others := r.headline(), r.distances()+r.pauses()
	for _, want := range []string{
		"| 1.00 / 2.00 |", "| 12.0 (2 failed) | did not resume |", "| 90.0 |", "| yes | no |", "is cut | 200 | did not",
		"is lost | 700 | did not", "meet a write | 300 | did not",
	} {
		if !strings.Contains(headline, want) || strings.Contains(others, want) {
			t.Errorf("%q must be in the first table only:\n%s\n%s", want, headline, others)
		}
	}
	if r.err != nil {
		t.Error(r.err)
	}
}

// The conclusions quote the tables. After a new measurement, this test names the figures that must be edited.
func TestConclusionsQuoteTheTables(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	page := read(pagePath)
	tables := strings.Join(regionPattern.FindAllString(page, -1), " ")
	findings, _, _ := strings.Cut(page, "\n## ")
	_, pause, _ := strings.Cut(page, "**Losing a data centre pauses")
	pause, _, _ = strings.Cut(pause, "**")
	figurePattern := regexp.MustCompile(`\b(\d+\.\d+|\d{3}) ms|\b(\d{1,2},\d\d[1-9])\b`)
	for name, text := range map[string]string{"the findings": findings, "the pause": pause, readmePath: read(readmePath)} {
		figures := figurePattern.FindAllStringSubmatch(text, -1)
		if len(figures) == 0 {
			t.Errorf("%s: no figures", name)
		}
		for _, match := range figures {
			if figure := match[1] + match[2]; !strings.Contains(tables, " "+figure+" ") {
				t.Errorf("%s: no table has %s", name, figure)
			}
		}
	}
}
