package faults

import (
	"strings"
	"testing"
	"time"
)

func TestPhaseKeepsKindsApart(t *testing.T) {
	p := NewPhaseRecorder("moving")
	for i := 1; i <= 100; i++ {
		p.Record(KindRead, time.Duration(i)*time.Millisecond)
	}
	p.Record(kindWrite, 7*time.Millisecond)
	p.Record(kindSearch, 2*time.Minute) // beyond the histogram's range
	p.retry("read: status 503")
	p.Fail("write: status 500")
	p.Fail("write: status 500")
	p.End()
	seen := p.Summary()
	about := func(name string, got, want float64) {
		t.Helper()
		if got < want*0.99 || got > want*1.01 {
			t.Errorf("%s is %v, not about %v", name, got, want)
		}
	}
	about("reads p50", seen.Reads.P50, 50)
	about("reads p99", seen.Reads.P99, 99)
	about("reads max", seen.Reads.Max, 100)
	about("writes p99", seen.Writes.P99, 7)
	about("searches max", seen.Searches.Max, 60_000)
	if seen.Reads.Count != 100 || seen.Writes.Count != 1 || seen.Searches.Count != 1 {
		t.Errorf("counted %d, %d, %d", seen.Reads.Count, seen.Writes.Count, seen.Searches.Count)
	}
	if seen.Retries() != 1 || seen.Failures() != 2 {
		t.Errorf("%d retries, %d failures", seen.Retries(), seen.Failures())
	}
}

func TestPhasesAreComparedWithTheFirst(t *testing.T) {
	var table strings.Builder
	err := Phases{
		{Name: "before", Seconds: 10, Reads: Latency{Count: 500, P99: 2}},
		{Name: "moving", Seconds: 20, Reads: Latency{Count: 600, P99: 5}, Failed: map[string]int64{"read: status 503": 3}},
		{Name: "brief", Reads: Latency{Count: 499, P99: 7}},
	}.WriteText(&table)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(table.String()), "\n")
	if len(lines) != 5 || strings.Contains(lines[4], "7.0") || !strings.HasSuffix(lines[4], " -") {
		t.Fatalf("%d lines:\n%s", len(lines), &table)
	}
	if !strings.HasSuffix(lines[1], " 1.0x") || !strings.HasSuffix(lines[2], " 3     2.5x") || lines[3] != "  FAILED 3: read: status 503" {
		t.Errorf("the table is\n%s", &table)
	}
}

func TestEmptyPhaseHasNoLatency(t *testing.T) {
	p := NewPhaseRecorder("idle")
	p.End()
	if got := p.Summary().Reads; got != (Latency{}) {
		t.Errorf("%+v", got)
	}
}
