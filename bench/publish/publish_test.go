package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"vertebra/bench/matches"
	"vertebra/bench/outcome"
)

func TestFill(t *testing.T) {
	const page = "before\n<!-- table a -->\nold\n<!-- end -->\nafter\n"
	got, err := fill(page, map[string]string{"a": "$1 new\n"})
	if want := "before\n<!-- table a -->\n\n$1 new\n\n<!-- end -->\nafter\n"; got != want || err != nil {
		t.Errorf("fill = %q, %v; want %q", got, err, want)
	}
	for _, tables := range []map[string]string{{}, {"a": "new", "b": "new"}} {
		if _, err := fill(page, tables); err == nil {
			t.Errorf("fill accepted the tables %v", tables)
		}
	}
}

func TestOnlyNamedTablesAreReplaced(t *testing.T) {
	const page = "<!-- table density -->\n\nold\n\n<!-- end -->\n<!-- table peers -->\n\nkept\n\n<!-- end -->"
	r := newResults(fstest.MapFS{"density.md": {Data: []byte("new")}})
	tables := r.tables("density")
	keepOthers(page, tables)
	got, err := fill(page, tables)
	if got != strings.Replace(page, "old", "new", 1) || err != nil || r.err != nil || len(r.charts) > 0 {
		t.Errorf("page %q with %d charts; errors %v, %v", got, len(r.charts), err, r.err)
	}
}

func TestPageHasEveryTableAndChart(t *testing.T) {
	page, err := os.ReadFile("../../" + pagePath)
	if err != nil {
		t.Fatal(err)
	}
	r := newResults(fstest.MapFS{})
	if _, err := fill(string(page), r.tables()); err != nil {
		t.Error(err)
	}
	for name := range r.charts {
		if !strings.Contains(string(page), "images/"+name+".svg") {
			t.Errorf("the page does not show the chart %s", name)
		}
	}
	if r.err == nil {
		t.Error("missing results were not reported")
	}
}

func TestRows(t *testing.T) {
	trace := matches.TraceResult{By: "misspelt name", Rows: 50, Right: 40, Wrong: 1, Took: 2 * time.Second, MemoryGrowth: 3 << 20}
	deaths := matches.RegistrationResult{
		Kind: matches.Kind{Name: "twin, no number"}, Counts: matches.Counts{Sent: 80, Right: 70, Wrong: 1, Identical: 2},
		P50: 500 * time.Microsecond, P99: time.Second,
	}
	for _, test := range []struct{ table, file, content, want string }{
		{"population", "population-restart.tsv", "start, s\t1200\n", "| start, s | 1,200 |"},
		{"population", "population-soak.tsv", "applies\t0\ncores\t1.5\n", "| applies | 0 |\n| cores | 1.50 |"},
		{"peers", "peers-read.json", `{"seconds":1,"results":[{"system":"vertebra","ops_per_s":5000,"p99_us":1500,"server_cpu_us_per_op":40},
			{"system":"etcd","ops_per_s":2000}]}`, "| read, unary | Vertebra, tuned | - | 5,000 | 1.50 | 40.0 | 2.50 |"},
		{"peers", "peers-read-stream.json", `{"results":[{"system":"etcd","ops_per_s":2000,"ops_per_batch":12.5}]}`,
			"| read, streamed | etcd | 12.5 | 2,000 |"},
		{"peers", "peers-fhir-read.json", `{"results":[{"system":"floor","ops_per_s":2000}]}`, "| FHIR read | HTTP floor | - | 2,000 |"},
		{"searches", "peers-trace.json", `{"shapes":[{"system":"postgres","shape":"s","through":"api"},
			{"system":"postgres-http","shape":"s","through":"api","p50_us":300,"server_cpu_us_per_op":250}]}`,
			"---|\n| s | PostgreSQL behind HTTP, synced log | 300 | 250 |"},
		{"searches", "peers-trace.json", `{"shapes":[{"system":"vertebra","shape":"s","through":"api","p50_us":200},
			{"system":"postgres","shape":"s","through":"api","p50_us":100}]}`, "| s | api | 200 | 100 |"},
		{"operations", "operations.txt", "cpu: a b c d\nBenchmarkA-2 9 5 ns/op 1.5 p50-ms\n", "---|\n| `BenchmarkA` | p50-ms | 1.50 |"},
		{"groups", "groups.txt", "BenchmarkDenseA/b/5/c-d-2 9 5 ns/op 1.5 cpu-ms/op\nBenchmarkDenseA/b/50/c-d-2 9 5 ns/op 12 cpu-ms/op\n",
			"| A/b | c-d | 5 | 1.50 | 50 | 12.0 |"},
		{"recovery", "failover-kill.json", `[{"took":9000000000},{"took":1000000000},{"took":2000000000}]`, "median of 3 | 2.00 |"},
		{"wan", "wan.json", `{"calls":[{"kind":"write","from":"dc2","latency":{"count":9,"p50":20,"p99":30},"failed":{"a":1,"b":2}}]}`,
			"| write | dc2 | any | 20.0 | - | 9 | 3 |"},
		{"wan", "wan.json", `{"calls":[{"kind":"write","latency":{"count":1000,"p99":30}}]}`, "| 30.0 | 1000 |"},
		{"background", "overload/isolation.json", `[{"kind":"overload","alone":{"succeeded":999,"p99":1000000},
			"beside":{"succeeded":1000,"p99":2000000}}]`, "| overload | - | 0.00 | 2.00 |"},
		{"matching", "matching.txt", trace.String(), "| misspelt name | 50 | 40 | 1 | 25 | 3 |"},
		{"matching", "matching.txt", deaths.String(), "| twin, no number | 80 | 70 | 1 | 2 | 7 | 0.50 | - |"},
	} {
		got := newResults(fstest.MapFS{test.file: {Data: []byte(test.content)}}).tables()[test.table]
		if !strings.Contains(got, test.want) {
			t.Errorf("the table %s lacks %q:\n%s", test.table, test.want, got)
		}
	}
}

func TestCentresSeparatesKindsAndCountsUnsentRequests(t *testing.T) {
	operation := func(name string, kind outcome.Kind, count int64, took time.Duration) outcome.Operation {
		o := outcome.Operation{Name: name, Kind: kind, Count: count, Latency: outcome.NewHistogram()}
		o.Errors = map[string]int64{"503": 1}
		for range count {
			o.Latency.Record(took)
		}
		return o
	}
	run, err := json.Marshal(outcome.Run{Phases: []outcome.Phase{{Unsent: 4, Operations: []outcome.Operation{
		operation("patient-read", outcome.KindRead, 1000, 100*time.Microsecond),
		operation("prescription-track", outcome.KindSearch, 30, 100*time.Microsecond),
		operation("trace-exact", outcome.KindSearch, 10, 200*time.Microsecond),
		operation("patient-update", outcome.KindWrite, 999, 300*time.Microsecond),
	}}}})
	if err != nil {
		t.Fatal(err)
	}
	got := newResults(fstest.MapFS{"run-centres-auto-dc2.json": {Data: run}}).centres()
	if want := "| auto | dc2 | 1,000 | 0.10 | 0.10 | 0.20 | 0.30 | - | 8 |"; !strings.Contains(got, want) {
		t.Errorf("the table lacks %q:\n%s", want, got)
	}
}
