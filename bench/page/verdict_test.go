package page

import (
	"errors"
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/bench/outcome"
)

// plainReports returns the text report and the text of the HTML page, each as words with single spaces.
func plainReports(t *testing.T, r outcome.Run) []string {
	t.Helper()
	var text, page strings.Builder
	if err := errors.Join(WriteText(&text, r), Write(&page, []outcome.Run{r})); err != nil {
		t.Fatal(err)
	}
	_, body, _ := strings.Cut(page.String(), "</h1>")
	body = html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(body, " "))
	return []string{strings.Join(strings.Fields(text.String()), " "), strings.Join(strings.Fields(body), " ")}
}

func TestReportsBeginWithTheVerdict(t *testing.T) {
	withoutFailures := func(r *outcome.Run) {
		r.Marks = nil
		for _, o := range r.Whole().Operations {
			clear(o.Errors)
		}
	}
	for _, c := range []struct {
		name   string
		change func(r *outcome.Run)
		want   []string // patterns, in order
	}{
		{"passed", func(r *outcome.Run) {
			withoutFailures(r)
			r.Settings.Links, r.Settings.Targets = nil, &outcome.Objective{Reads: time.Second, Writes: time.Second}
		}, []string{
			`^PASSED:? Every response was correct`, `ok incorrect responses 0 of 4,000`, `ok failures 0 of 4,000`,
			`ok load every operation was sent`, `ok latency targets the run met .*; reads had 21\.0 ms`,
			`reads in count p50 ms p99 ms max ms dc1 2,000 1\.50 1\.99 2\.00 dc2 2,000 20\.5`,
		}},
		{"every kind of failure", func(r *outcome.Run) { r.Phases[0].Operations[0].Errors[outcome.StaleRead] = 5 }, []string{
			`^FAILED:? 5 responses were incorrect`, `FAILED incorrect responses 5 of 4,005`,
			`FAILED failures during faults 2 of 4,009`, `FAILED other failures 2 of 4,009`, `n/a latency targets not checked`,
		}},
		{"unsent and slow", func(r *outcome.Run) {
			withoutFailures(r)
			r.Phases[1].Unsent, r.Settings.Targets = 7, &outcome.Objective{}
		}, []string{
			`^FAILED:? 7 operations could not be sent.* No response was incorrect`, `FAILED load 7`,
			`FAILED latency targets the run missed`,
		}},
		{"a search", func(r *outcome.Run) {
			withoutFailures(r)
			r.Phases[1].Rate, r.Phases[1].Unsent = 200, 7
			r.Settings.Search, r.Settings.Targets = true, &outcome.Objective{Reads: time.Second, Writes: time.Second}
		}, []string{`^PASSED`, `not sustained: 200/s`, `100/s is the highest rate`}},
		{"nothing measured", func(r *outcome.Run) { r.Phases = nil }, []string{`^NO RESULT`}},
	} {
		run := twoCentres(100, 100)
		c.change(&run)
		pattern := regexp.MustCompile(strings.Join(append(c.want, " Timeline ", " Totals ", " Method "), ".*"))
		for _, report := range plainReports(t, run) {
			if !pattern.MatchString(report) {
				t.Errorf("%s: no %s in\n%s", c.name, pattern, report)
			}
		}
	}
}

func TestFaultTableShowsOnlyMeasuredLatencies(t *testing.T) {
	series := func(kind outcome.Kind, count int64) outcome.Series {
		return outcome.Series{
			Kind: kind, DataCentre: "dc1", Count: slices.Repeat([]int64{count}, 30), Errors: make([]int64, 30),
			P99: slices.Repeat([]float64{40_000}, 30),
		}
	}
	run := outcome.Run{
		Marks:    []outcome.FaultMarker{{At: 12, Until: 14, Text: "pause"}, {At: 28, Until: 29, Text: "kill"}},
		Timeline: outcome.Timeline{Operations: []outcome.Series{series(outcome.KindRead, 50), series(outcome.KindWrite, 3)}},
	}
	const want = "pause 12.0 14.0 dc1 read 0 0 40.0 40.0 0 pause 12.0 14.0 dc1 write 0 0 - - 0 " +
		"kill 28.0 29.0 dc1 read 0 0 40.0 40.0 -"
	for _, report := range plainReports(t, run) {
		if !strings.Contains(report, want) {
			t.Errorf("no %q in\n%s", want, report)
		}
	}
}

func TestSparkline(t *testing.T) {
	if bars, peak := sparkline([]float64{0, 0, 0, 1, 40, 40, 80}, 2); bars != " ▁▄█" || peak != 80 {
		t.Errorf("got %q up to %v", bars, peak)
	}
}
