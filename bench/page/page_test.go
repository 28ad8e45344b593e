package page

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"math"
	"regexp"
	"strings"
	"testing"
	"time"

	"vertebra/bench/outcome"
)

// twoCentres returns a run with two data centres, a fault and text that needs escaping.
func twoCentres(rates ...float64) outcome.Run {
	began := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	r := outcome.NewRecorder(began)
	run := outcome.Run{
		Environment: outcome.Environment{Started: began, Version: "v1", Go: "go1", System: "linux/amd64", CPUs: 2},
		Settings:    outcome.Settings{System: "vertebra", Workload: "reads", Client: "http", Clients: 4, People: 100, Links: []outcome.Link{{From: "dc1", To: "dc2", Delay: 10}}, Command: []string{"bench", "<script>"}},
		Marks:       []outcome.FaultMarker{{At: 1, Until: 2, What: "kill", Text: `n1 & <b>"killed"</b>`}},
		Findings:    []string{"a client was <i>late</i>"},
	}
	for i, rate := range rates {
		r.Begin()
		for _, dc := range []string{"dc1", "dc2"} {
			base := map[string]time.Duration{"dc1": time.Millisecond, "dc2": 20 * time.Millisecond}[dc]
			c := r.Counter("patient-read", outcome.KindRead, dc)
			for k := range 1000 {
				c.Success(began.Add(time.Duration(i)*time.Second+time.Millisecond), base+time.Duration(k)*time.Microsecond, 1)
			}
			c.Failure(began.Add(time.Duration(i)*time.Second), "timeout", 1)
		}
		run.Phases = append(run.Phases, outcome.Phase{Name: "step", Began: float64(i), Seconds: 1, Rate: rate, Clients: 4, Operations: r.End(),
			Servers: []outcome.Process{{Name: "n1", DataCentre: "dc1", CPU: 100_000, Fsyncs: 1234, Memory: 5e6}}})
	}
	run.Timeline = outcome.Timeline{Operations: r.Series(began.Add(3 * time.Second)), Servers: []outcome.ProcessSeries{{Name: "n1", CPU: []float64{0.1, 0.5}}}}
	return run
}

func written(t *testing.T, runs ...outcome.Run) string {
	t.Helper()
	var b bytes.Buffer
	if err := Write(&b, runs); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// The page loads nothing: no address, no script, no link, no import.
func TestPageNeedsNothingButItself(t *testing.T) {
	text := written(t, twoCentres(100, 200), twoCentres(0))
	for _, no := range []string{`https?://`, `<script`, `<link`, `<img`, `<iframe`, `@import`, `url\(`, ` src=`, ` href=`, ` on[a-z]+=`} {
		if found := regexp.MustCompile(no).FindString(text); found != "" {
			t.Errorf("the page has %q", found)
		}
	}
}

func TestPageShowsWhatIsInTheRun(t *testing.T) {
	text := written(t, twoCentres(100, 200))
	for _, want := range []string{
		"Latency by percentile", "Latency against throughput", "Tail latency by second", "Server CPU", "Operations by data centre",
		"<td>dc2</td>", "a client was &lt;i&gt;late&lt;/i&gt;", `n1 &amp; &lt;b&gt;&#34;killed&#34;&lt;/b&gt;`, "&lt;script&gt;", "timeout: 4", "2468", "link dc1 to dc2", "Failures per second",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in the page", want)
		}
	}
	if alone := written(t, twoCentres(0)); strings.Contains(alone, "Latency against throughput") {
		t.Error("one phase has no throughput to plot against")
	}
	if text != written(t, twoCentres(100, 200)) {
		t.Error("the same run makes another page")
	}
}

// Every plot is well-formed, has numbers that are numbers, and stays in its picture.
func TestPlotsAreWellFormed(t *testing.T) {
	for name, p := range map[string]plot{
		"empty":   {title: "nothing", y: axis{logarithmic: true}},
		"flat":    {title: "flat", lines: []line{{"a", []point{{1, 5}, {2, 5}}, true}}},
		"gaps":    {title: "gaps", y: axis{logarithmic: true}, lines: []line{{"a", []point{{0, math.NaN()}, {1, 0}, {2, 3}, {3, 4000}}, false}}},
		"one dot": {title: "one", x: axis{logarithmic: true}, lines: []line{{"a", []point{{7, 7}}, true}}, bands: []band{{5, 6, "x"}, {6, 0, "y"}}},
	} {
		text := p.svg()
		if strings.Contains(text, "NaN") || strings.Contains(text, "Inf") {
			t.Errorf("%s: a number is none: %s", name, text)
		}
		decoder := xml.NewDecoder(strings.NewReader(text))
		for {
			if _, err := decoder.Token(); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Errorf("%s: %v", name, err)
				break
			}
		}
	}
}

func TestTable(t *testing.T) {
	var b strings.Builder
	if err := WriteText(&b, twoCentres(100, 200)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"vertebra: reads over http, 4 clients, 100 patients, simulated delays", "offered/s", "timeout: 4", "50.0 µs per operation", "! a client was <i>late</i>"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is not in\n%s", want, b.String())
		}
	}
}

// Unknown CPU time is not shown as zero.
func TestUnknownCPU(t *testing.T) {
	run := twoCentres(0)
	run.Phases[0].Servers = []outcome.Process{{Name: "n1"}}
	var b strings.Builder
	if err := WriteText(&b, run); err != nil || !strings.Contains(b.String(), "server CPU not measured; clients") {
		t.Errorf("%v in\n%s", err, b.String())
	}
	if !strings.Contains(written(t, run), "not measured") {
		t.Error("the page has a figure for what was not measured")
	}
}

// A run against an existing cluster knows neither its size nor, without --admin, its resource use.
func TestReportsShowOnlyWhatWasMeasured(t *testing.T) {
	const reason = "HTTP 400 PRESCRIPTION_INVALID_STATE_TRANSITION"
	run := twoCentres(100, 200)
	run.Settings.Nodes, run.Settings.Clients, run.Environment.CPUs = 1, 1, 1
	run.Timeline.Servers[0].CPU = []float64{0, 0}
	run.Phases[0].Operations[0].Errors[reason], run.Phases[0].Operations[0].Retries = 3, 1
	run.Phases[0].Operations = append(run.Phases[0].Operations,
		outcome.Operation{Name: "never-sent", Latency: outcome.NewHistogram()})
	for i := range run.Phases {
		run.Phases[i].Servers = []outcome.Process{{Name: "n1"}}
	}
	var text, markdown strings.Builder
	if err := errors.Join(WriteText(&text, run), WriteMarkdown(&markdown, []outcome.Run{run})); err != nil {
		t.Fatal(err)
	}
	unwanted := regexp.MustCompile(`\b1 (node|clients|cores|retries)|shards|replicas|Server|µs|p99 age|never-sent|Lateness`)
	for _, report := range []string{text.String(), strings.ReplaceAll(markdown.String(), `\`, ""), written(t, run)} {
		if found := unwanted.FindString(report); found != "" || !strings.Contains(report, reason+": 3") {
			t.Errorf("the report has %q, or lacks the reason for its failures:\n%s", found, report)
		}
	}
	if strings.Contains(written(t, outcome.Run{}), "<svg") {
		t.Error("a run without requests has a plot")
	}
}

func TestNumbers(t *testing.T) {
	for v, want := range map[float64]string{0: "0", 0.25: "0.25", 999: "999", 1200: "1,200", 1234567: "1,234,567", -4000: "-4,000", 0.30000000000000004: "0.3"} {
		if got := number(v); got != want {
			t.Errorf("%v is %q, want %q", v, got, want)
		}
	}
}

// The totals have a line of their own, which scripts read.
func TestTotals(t *testing.T) {
	searched := twoCentres(100, 200)
	searched.Phases[1].Unsent = 7
	for want, run := range map[string]outcome.Run{
		"2,000/s completed of 2,002/s offered, p50 2.00 ms, p99 21.0 ms, server CPU 50.0 µs per operation, 0 retries, 4 failed, 0 incorrect, 0 unsent\n": twoCentres(100, 100),
		"2,000/s completed in a closed loop, ": twoCentres(0),
		"2,000/s completed of 2,006/s offered": searched,
	} {
		var b strings.Builder
		if err := WriteText(&b, run); err != nil || !strings.Contains(b.String(), "\n"+want) {
			t.Errorf("%v: want %q at the start of a line in\n%s", err, want, b.String())
		}
	}
}

// Operations and data centres of one kind are one line.
func TestTimelineHasALineForEachKind(t *testing.T) {
	run := twoCentres(100)
	run.Timeline.Operations = append(run.Timeline.Operations,
		outcome.Series{Name: "order", Kind: outcome.KindWrite, Count: []int64{1}, Errors: []int64{0}, P99: []float64{5}})
	chart := timelinePlots(run)[0]
	plot := string(chart.Wide)
	if strings.Count(plot, `class="line"`) != 2 || !strings.Contains(plot, ">2,000<") || !strings.Contains(plot, `class="shaded"`) {
		t.Error(plot)
	}
	if len(chart.Legend) != 2 || chart.Legend[0].Name != "reads" || chart.Legend[1].Name != "writes" {
		t.Error(chart.Legend)
	}
}

func TestMarkdown(t *testing.T) {
	later := twoCentres(100, 200)
	later.Environment.Version = "v2"
	for _, test := range []struct {
		runs []outcome.Run
		want []string
	}{
		{[]outcome.Run{twoCentres(0), twoCentres(0)}, []string{"Measured on 2026-11-20 with v1, go1, linux/amd64, 2 cores.\n\n## ", "vertebra bench '<script>'\n",
			"| patient-read | dc2 | 1,000 | ", `- a client was \<i\>late\</i\>`}},
		{[]outcome.Run{twoCentres(0), later}, []string{"differ in build", "with v2", "| step | 200 | 2,000 | "}},
	} {
		var b strings.Builder
		err := WriteMarkdown(&b, test.runs)
		for _, want := range test.want {
			if err != nil || !strings.Contains(b.String(), want) {
				t.Errorf("%v: %q is not in\n%s", err, want, b.String())
			}
		}
	}
}

func TestPercentilesNeedEnoughRequests(t *testing.T) {
	for requests, want := range map[int]string{
		9: "- - -", 10: "1.00 - -", 499: "1.00 - -", 500: "1.00 1.00 -", 4999: "1.00 1.00 -", 5000: "1.00 1.00 1.00",
	} {
		latency := outcome.NewHistogram()
		for range requests {
			latency.Record(time.Millisecond)
		}
		run := outcome.Run{Phases: []outcome.Phase{{Operations: []outcome.Operation{{Latency: latency}}}}}
		r, total := rows(run.Phases, false)[0], resultOf(run)
		if got := r.P50 + " " + r.P99 + " " + r.P999; got != want || total.P50 != r.P50 || total.P99 != r.P99 {
			t.Errorf("%d requests: got %q and %v, want %q", requests, got, total, want)
		}
	}
}

func TestRetriesAreReported(t *testing.T) {
	run := twoCentres(100, 100)
	run.Phases[0].Operations[0].Retries, run.Phases[1].Operations[1].Retries = 700, 77
	if line := resultOf(run).String(); !strings.Contains(line, "777 retries") {
		t.Error(line)
	}
	if text := written(t, run); !strings.Contains(text, "<td>777</td>") || !strings.Contains(text, "777 retries") {
		t.Error("the page lacks the retries in the operation's row or in the totals")
	}
}

// Every format has the share of reads that waited, unless the nodes are too old to count them.
func TestShareOfReadsThatWaited(t *testing.T) {
	counted := twoCentres(100, 200)
	for i := range counted.Phases {
		counted.Phases[i].Servers = []outcome.Process{
			{Name: "n1", DataCentre: "dc1", Waits: outcome.Waits{Reads: 1500}},
			{Name: "n2", DataCentre: "dc2", Waits: outcome.Waits{Reads: 500, Waited: 10 + 20*int64(i)}},
			{Name: "n3", DataCentre: "dc3"},
		}
	}
	const share = "1.00% of 4,000 (dc1 0.00%, dc2 4.00%)"
	for name, format := range map[string]struct {
		write func(io.Writer, outcome.Run) error
		want  string
	}{
		"text":     {WriteText, share},
		"HTML":     {func(w io.Writer, r outcome.Run) error { return Write(w, []outcome.Run{r}) }, share},
		"Markdown": {func(w io.Writer, r outcome.Run) error { return WriteMarkdown(w, []outcome.Run{r}) }, share},
		"JSON":     {func(w io.Writer, r outcome.Run) error { return r.Write(w) }, `"waited_reads_share": 0.01,`},
		"log line": {func(w io.Writer, r outcome.Run) error { return r.WriteLine(w) }, `"waited_reads_share":0.01,`},
	} {
		var with, without strings.Builder
		if err := errors.Join(format.write(&with, counted), format.write(&without, twoCentres(100))); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(with.String(), format.want) {
			t.Errorf("%s lacks %q", name, format.want)
		}
		if strings.Contains(without.String(), "waited for another") || strings.Contains(without.String(), "waited_reads") {
			t.Errorf("%s has a share without any counts", name)
		}
	}
}

func TestCausesOfTheSlowestReads(t *testing.T) {
	run := twoCentres(100, 200)
	for i := range run.Phases {
		run.Phases[i].Servers = []outcome.Process{{Name: "n1", ReadTimes: outcome.ReadTimes{
			25:  {Reads: 600, Seconds: map[string]float64{"conflict": 20}},
			100: {Reads: 5, Seconds: map[string]float64{"disk": 1, "election": 3, "store": 0.001}},
		}}}
	}
	const want = "of 100 ms or more in the server: 10 (election 75%, disk 25%)\n" +
		"reads and searches of 25 ms to 100 ms in the server: 1,200 (conflict 100%)\n"
	var text strings.Builder
	if err := WriteText(&text, run); err != nil || !strings.Contains(text.String(), want) {
		t.Errorf("%v:\n%s", err, &text)
	}
}
