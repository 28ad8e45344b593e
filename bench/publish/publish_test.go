package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"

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

func TestPageHasEveryTableAndChart(t *testing.T) {
	page, err := os.ReadFile("../../" + pagePath)
	if err != nil {
		t.Fatal(err)
	}
	r := newResults(fstest.MapFS{})
	if _, err := fill(string(page), r.tables(string(page), allSections())); err != nil {
		t.Error(err)
	}
	if _, err := fillFile("../../"+readmePath, map[string]string{"headline": ""}); err != nil {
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
	const turn = `{"settings":{"people":5000},"phases":[{"seconds":2,"operations":[{"count":1000}]}]}`
	const plan = `[{"Sides":[{"Clusters":3,"Nodes":3,"Shards":32},{"Clusters":1,"Nodes":9,"Shards":96}],
		"IdleCores":[0.1,0.2],"Mixes":[{"Name":"reads","Turns":[
		[{"seconds":2,"unsent":2,"operations":[{"count":1000}],"servers":[{"cpu_us":500000}]}],
		[{"seconds":2,"rate_per_s":500,"operations":[{"count":1000}],"servers":[{"cpu_us":800000}]}]]}]}]`
	const read = `{"systems":[{"system":"A","latencies":[{"kind":"read","centre":"dc2","p50_ms":2,"p99_ms":30,`
	for _, test := range []struct{ table, file, content, want, problem string }{
		{"peers", "peers-read.json", `{"seconds":1,"results":[{"system":"vertebra","ops_per_s":9000},
			{"system":"vertebra-defaults","ops_per_s":5000},
			{"system":"etcd","ops_per_s":2000,"p99_us":1500}]}`,
			"| read | etcd | 2,000 | 1.50 | 2.50 |", ""},
		{"writes", "peers-write-stream-512.json", `{"seconds":1,"results":[{"system":"vertebra","ops_per_s":1000},
			{"system":"etcd","ops_per_s":2000,"p99_us":1500,"ops_per_batch":40}]}`,
			"| batched | 512 | etcd | 2,000 | 1.50 | 40.0 | 0.50 |", ""},
		{"reference", "reference/run-centres-true-dc1.json", `{"phases":[{}]}`, "", "differ in their steps"},
		{"population", "population/run-large-reads-10.json", turn, "| read | 5,000 | 500 |", "read on the small node: 0"},
		{"population", "population/run-large-reads-0.json", turn, "", "read on the large node: 0"},
		{"distances", "distances.json", read + `"requests":1000}]}]}`, "| read in dc2, p50 / p99 | 2.00 / 30.0 |", ""},
		{"distances", "distances.json", read + `"requests":999}]}]}`, "", "A, read in dc2: 999 requests are too few"},
		{"distances", "distances.json", read + `"requests":1000,"failures":{"a":1,"b":2}}]}]}`, "", "3 requests failed"},
		{"distances", "distances.json", `{"systems":[{"system":"A","error":"missing"}]}`, "", "A was not fully measured"},
		{"pauses", "distances.json", `{"systems":[{"losses":[
			{"lost":"dc3","centre":"dc1","reads":{"resumed":true,"seconds":0.5},"writes":{"resumed":true}},
			{"lost":"dc3","centre":"dc2","reads":{"resumed":true,"seconds":0.2}}]}]}`,
			"read | 500 |\n| dc3, the farthest | write | did not resume |", ""},
		{"isolation", "isolation/flood/isolation.json", `[{"rate":900,"beside":{"centres":[{"reads":{"failed":50}},
			{"reads":{"succeeded":1000,"p50":1000000,"p99":4000000,"max":5000000},"writes":{"succeeded":999,"rejected":3}},
			{"reads":{"succeeded":1000,"p50":2000000,"p99":3000000,"failed":1},"searches":{"failed":1},
			"writes":{"succeeded":1000,"max":7000000}}]}}]`,
			"| a flood of 900 writes/s | 2.00 / 4.00 | 5.00 | too few | too few | 7.00 | 2 | 3 |", "split needs"},
		{"faults", "faults/9-centre-lost/isolation.json", `[{"beside":{"centres":[{"reads":{"p50":9000000}}]},
			"alone":{"centres":[{"reads":{"p50":1000000},"searches":{"p50":2000000}}]}}]`,
			"nine nodes takes 1.00 ms, and an exact search 2.00.", ""},
		{"faults", "faults/3-flap/isolation.json", `[{"beside":{"centres":[{"reads":{"failed":50,"max":9000000}},
			{"reads":{"max":2000000}},{"writes":{"max":3000000}}]}}]`, "| dc1 is intermittent | 3 | 2.00 | 3.00 | 0 |", ""},
		{"faults", "faults/9-neighbour-killed/isolation.json", `[
			{"beside":{"centres":[{"reads":{"max":1000000,"failed":1},"writes":{"max":8000000,"rejected":2}}]}},
			{"beside":{"centres":[{"searches":{"max":5000000,"failed":4}}]},
			"alone":{"centres":[{"reads":{"max":2000000},"writes":{"max":3000000}}]}}]`,
			"is killed | 9 | 5.00 | 8.00 | 7 |\n| none | 9 | 2.00 | 3.00 | 0 |", "9-centre-lost needs"},
		{"faults", "faults/9-leader-link/isolation.json", `[{"old":true,"beside":{"centres":[{}]}}]`, "", "leader-link needs"},
		{"plan", "plan.json", plan, "| read | 500 | 400 | 300 |", "plan.json, read: 2 requests failed"},
		{"plan", "plan.json", plan, "nine nodes use 0.20 cores", "lacks the workload trace-exact"},
		{"plan", "plan.json", strings.Replace(plan, "0.2]", "0.9]", 1), "", "not above the idle cost"},
		{"plan", "plan.json", strings.Replace(plan, "96", "18", 1), "", "must compare 9 nodes, 96 shards"},
		{"five", "five/services/writes-dc1.json", `{"settings":{"rate_per_s":50},"phases":[{"operations":[
			{"name":"pointer-create","errors":{"503":2}}]}]}`, "or 50.0 writes", "pointer-create in dc1: 2 requests failed"},
		{"repair", "repair/repair.json", `[{"name":"a copy","seconds":2,"disk_bytes":4194304}]`, "| 4.00 | 2.00 MiB/s |", ""},
		{"bare", "distances.json", `{"systems":[{"system":"A"},{"system":"PostgreSQL, standbys"}]}`,
			"| times in ms | PostgreSQL, standbys |\n", ""},
		{"costs", "new/run-centres-true-dc1.json", `{"phases":[{"unsent":4}]}`, "| failed requests | 0 | 4 |", ""},
	} {
		r := newResults(fstest.MapFS{test.file: {Data: []byte(test.content)}})
		got := r.tables("", allSections())[test.table]
		if !strings.Contains(got, test.want) {
			t.Errorf("the table %s lacks %q:\n%s", test.table, test.want, got)
		}
		if !strings.Contains(r.err.Error(), test.problem) {
			t.Errorf("the errors lack %q:\n%v", test.problem, r.err)
		}
	}
}

func TestReferenceSeparatesKindsAndRejectsUnsentRequests(t *testing.T) {
	operation := func(name string, kind outcome.Kind, took time.Duration) outcome.Operation {
		o := outcome.Operation{Name: name, Kind: kind, Count: minTailRequests, Latency: outcome.NewHistogram()}
		for range o.Count {
			o.Latency.Record(took)
		}
		return o
	}
	run, err := json.Marshal(outcome.Run{Phases: []outcome.Phase{{Rate: 100, Seconds: 2, Unsent: 4, Operations: []outcome.Operation{
		operation("patient-read", outcome.KindRead, 100*time.Microsecond),
		operation("prescription-track", outcome.KindSearch, 900*time.Microsecond),
		operation("trace-exact", outcome.KindSearch, 200*time.Microsecond),
		operation("patient-update", outcome.KindWrite, 300*time.Microsecond),
	}}}})
	if err != nil {
		t.Fatal(err)
	}
	folder := fstest.MapFS{}
	for _, name := range []string{"capacity", "true-dc1", "true-dc2", "true-dc3"} {
		folder["reference/run-centres-"+name+".json"] = &fstest.MapFile{Data: run}
	}
	r := newResults(folder)
	got := r.reference()
	for _, want := range []string{"is 2,000 requests", "| 15% | 0.10 / 0.10 |", "too few | 0.20 / 0.20 | 0.30 / 0.30 |"} {
		if !strings.Contains(got, want) {
			t.Errorf("the table lacks %q:\n%s", want, got)
		}
	}
	if want := "at 15%: 12 requests failed"; !strings.Contains(r.err.Error(), want) {
		t.Errorf("the errors lack %q:\n%v", want, r.err)
	}
}
