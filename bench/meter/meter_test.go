package meter

import (
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"vertebra/bench/outcome"
)

// The clock of this process goes on while it computes, and not while it waits.
func TestCPUOfAProcess(t *testing.T) {
	s := Server{Process: os.Getpid()}
	before, ok := s.CPU()
	if !ok {
		t.Skipf("%s does not tell", runtime.GOOS)
	}
	began, sum := time.Now(), 0
	for time.Since(began) < 50*time.Millisecond {
		for i := range 1000 {
			sum += i * i
		}
	}
	after, _ := s.CPU()
	if used := after - before; used <= 0 || sum == 0 {
		t.Errorf("50 ms of work used %v", used)
	}
	if u := s.Read(t.Context()); u.Memory < 1<<20 {
		t.Errorf("resident: %d bytes", u.Memory)
	}
	if _, ok := (Server{}).CPU(); ok {
		t.Error("no process has used CPU")
	}
}

func TestMetricsAreAddedUp(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("# HELP x\nprocess_cpu_seconds_total 1.5\nprocess_resident_memory_bytes 4096\n" +
			"vertebra_consensus_fsync_seconds_count{shard=\"1\"} 3\nvertebra_consensus_fsync_seconds_count{shard=\"2\"} 4\n" +
			"vertebra_consensus_fsync_seconds_sum{shard=\"2\"} 99\nvertebra_storage_written_bytes{store=\"log\"} 1e3\n" +
			"vertebra_api_reads_total{kind=\"read\"} 90\nvertebra_api_reads_total{kind=\"search\"} 10\n" +
			"vertebra_api_reads_waited_total{kind=\"read\"} 5\n"))
	}))
	defer node.Close()
	s := Server{Name: "n1", Admin: strings.TrimPrefix(node.URL, "http://")}
	u := s.Read(t.Context())
	want := Usage{
		Scraped: true, CPU: 1500 * time.Millisecond, CPUBefore: 1500 * time.Millisecond, Fsyncs: 7, Written: 1000, Memory: 4096,
		Waits: outcome.Waits{Reads: 100, Waited: 5},
	}
	if !reflect.DeepEqual(u, want) {
		t.Errorf("read %+v, want %+v", u, want)
	}
	p := s.Since(Usage{Scraped: true, CPU: time.Second, Fsyncs: 5, Waits: outcome.Waits{Reads: 40, Waited: 3}}, u)
	if p.CPU != 500_000 || p.Fsyncs != 2 || p.Written != 1000 || p.Name != "n1" || p.Reads != 60 || p.Waited != 2 {
		t.Errorf("since: %+v", p)
	}
	node.Close()
	if u := s.Read(t.Context()); !reflect.DeepEqual(u, Usage{}) {
		t.Errorf("a node that is down used %+v", u)
	}
}

// After a restart, an interval covers only the new process.
func TestSinceIsOfOneProcess(t *testing.T) {
	began := Usage{Process: 7, Scraped: true, CPUBefore: 9 * time.Second, CPU: 10 * time.Second, Fsyncs: 100, Written: 1000}
	ended := Usage{Process: 7, Scraped: true, CPUBefore: 12 * time.Second, CPU: 13 * time.Second, Fsyncs: 150, Written: 1800}
	elsewhere := func(u Usage) Usage { u.Process = 0; return u }
	for _, c := range []struct {
		name          string
		before, after Usage
		want          outcome.Process
	}{
		{"the readings cost something", began, ended, outcome.Process{CPU: 2e6, Fsyncs: 50, Written: 800}},
		{"started anew", began, Usage{Process: 8, Scraped: true, CPUBefore: 11 * time.Second, CPU: 11 * time.Second, Fsyncs: 120, Written: 1100},
			outcome.Process{CPU: 11e6, Fsyncs: 120, Written: 1100, Restarted: true}},
		{"did not answer at first", Usage{Process: 7, CPU: 10 * time.Second}, ended, outcome.Process{CPU: 2e6}},
		{"elsewhere", elsewhere(began), elsewhere(ended), outcome.Process{CPU: 2e6, Fsyncs: 50, Written: 800}},
		{"elsewhere, did not answer at first", Usage{}, elsewhere(ended), outcome.Process{}},
	} {
		if got := (Server{}).Since(c.before, c.after); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestFiguresAreSummedOverTheirLabels(t *testing.T) {
	f, err := parseMetrics(strings.NewReader("# HELP a b\na{x=\"1 2\"} 3\na{x=\"2\"} 4\nab 100\n"))
	if err != nil || f.Sum("a") != 7 || f[`a{x="1 2"}`] != 3 {
		t.Errorf("%v, %v", f, err)
	}
}

func TestReadTimesOfAnInterval(t *testing.T) {
	reading := func(n float64) Usage {
		return Usage{Scraped: true, ReadTimes: Metrics{
			`vertebra_api_timed_requests_total{from_ms="1",kind="read"}`:                 7,
			`vertebra_api_timed_requests_total{from_ms="25",kind="read"}`:                n,
			`vertebra_api_timed_requests_total{from_ms="25",kind="search"}`:              n,
			`vertebra_api_timed_requests_total{from_ms="25",kind="write"}`:               n,
			`vertebra_api_wait_seconds_total{cause="catch_up",from_ms="25",kind="read"}`: n / 4,
			`vertebra_api_wait_seconds_total{cause="store",from_ms="25",kind="read"}`:    1,
			`vertebra_api_wait_seconds_total{cause="disk",from_ms="25",kind="write"}`:    n,
		}.readTimes()}
	}
	got := Server{}.Since(reading(1), reading(3)).ReadTimes
	if !reflect.DeepEqual(got, outcome.ReadTimes{25: {Reads: 4, Seconds: map[string]float64{"catch_up": 0.5}}}) {
		t.Errorf("got %d bands, with %+v", len(got), got[25])
	}
}
