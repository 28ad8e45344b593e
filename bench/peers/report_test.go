package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"vertebra/bench/outcome"
	"vertebra/bench/people"
)

func turnOf(operations int64, cpu time.Duration, latencies ...int64) turn {
	t := turn{operations: operations, elapsed: time.Second, cpu: cpu, latencies: outcome.NewHistogram()}
	for _, l := range latencies {
		t.latencies.Record(time.Duration(l) * time.Microsecond)
	}
	return t
}

// A result is the median turn, figure by figure.
func TestResultIsTheMedian(t *testing.T) {
	r := resultOf("etcd", settings{Workload: workloadRead, Client: unary, Clients: 64}, []turn{
		turnOf(100, time.Second, 10), turnOf(300, time.Second, 30), turnOf(200, 3*time.Second, 20),
	})
	if r.PerSecond != 200 || r.P50 != 20 || r.CPU != 10_000 {
		t.Errorf("%+v", r)
	}
}

// The report's JSON field names are stable.
func TestReportsForm(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report.json")
	if err := writeJSON(path, report{Results: []result{{System: "vertebra", Workload: "read", Client: streamed, Clients: 2}}}); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var form struct{ Results []map[string]any }
	if err := json.Unmarshal(text, &form); err != nil {
		t.Fatal(err)
	}
	for _, member := range []string{"system", "workload", "client", "clients", "ops_per_s", "p50_us", "p99_us", "server_cpu_us_per_op"} {
		if _, ok := form.Results[0][member]; !ok {
			t.Errorf("no %s in %s", member, text)
		}
	}
}

// Records have equal lengths, and identify their patient and write.
func TestData(t *testing.T) {
	d := newData(200, people.New(1))
	for i := range d.keys {
		value := d.value(i, 7)
		if len(value) != valueBytes || !d.isOf(i, value) || d.isOf((i+1)%len(d.keys), value) || !json.Valid(value) {
			t.Fatalf("%d bytes: %s", len(value), value)
		}
		if string(value) == string(d.value(i, 8)) {
			t.Fatal("two writes are the same")
		}
	}
}

// Agreement counts the patients that only one system found.
func TestAgreement(t *testing.T) {
	var a agreement
	a.count("1", [2][]string{{"1"}, {"1"}}, [2]bool{})
	a.count("1", [2][]string{{"1"}, {"2"}}, [2]bool{})
	a.count("1", [2][]string{{}, {"1"}}, [2]bool{})
	a.count("1", [2][]string{}, [2]bool{true, true})
	if want := (agreement{Asked: 4, Same: 2, MissedByPeer: 1, MissedByUs: 1, MoreByPeer: 1, TooMany: 1}); a != want {
		t.Errorf("%+v", a)
	}
}
