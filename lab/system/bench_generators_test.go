package system

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"vertebra/bench/outcome"
	"vertebra/cmd/vertebra/cli"
)

// Of three generators, one finishes, one stops early, and one is killed before it can print its results.
func TestBenchReportNamesIncompleteGenerators(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	html := filepath.Join(dir, "report.html")
	args := []string{"bench", "report", "--html", html}
	for i, seconds := range []int64{60, 20, 0} {
		reads := outcome.Operation{Name: "patient-read", Count: 30 * seconds, Latency: outcome.NewHistogram()}
		for range reads.Count {
			reads.Latency.Record(time.Duration(20+60*i) * time.Millisecond)
		}
		run := outcome.Run{
			Generator: &outcome.Generator{Index: i, Count: 3, DataCentre: fmt.Sprint("dc", i), StoppedEarly: i > 0},
			Phases:    []outcome.Phase{{Seconds: float64(seconds), Rate: 30, Operations: []outcome.Operation{reads}}},
		}
		log := resultOf(os.CreateTemp(dir, "log")).must(t)
		defer log.Close()
		fmt.Fprintln(log, "  ready; starting in 5s")
		if seconds > 0 {
			if err := run.WriteLine(log); err != nil {
				t.Fatal(err)
			}
		}
		args = append(args, log.Name())
	}
	report := func(want int, more ...string) string {
		p := newTestProgram()
		if status := p.Run(t.Context(), append(args, more...)); status != want {
			t.Fatalf("%v: status %d, want %d: %s", more, status, want, p.err.String())
		}
		return p.out.String()
	}
	report(cli.ExitFailed, filepath.Join(dir, "one-file-too-many"))
	for _, text := range []string{
		report(cli.ExitFindings), report(cli.ExitFindings, "--markdown"), string(resultOf(os.ReadFile(html)).must(t)),
	} {
		text = regexp.MustCompile(`(</?td>|[ |])+`).ReplaceAllString(text, " ")
		for _, want := range []string{
			`patient-read .*40 20\.0 .*80\.\d`,
			`generator 0 \(dc0\) 30 30 20\.0 20\.0 .* finished`,
			`generator 1 \(dc1\) 30 30 80\.\d 80\.\d .* stopped early, after 20 s`,
			`generator 2 - .* is missing`,
		} {
			if !regexp.MustCompile(want).MatchString(text) {
				t.Errorf("no %s in:\n%s", want, text)
			}
		}
	}
}

func TestBenchRunRejectsInvalidGenerators(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--generators=0":                       "not between 1 and",
		"--generators=3,--generator=3":         "not between 0 and 2",
		"--generators=2":                       "needs --http",
		"--generators=2,--search":              "use --steps",
		"--start-at=09:00":                     "not a time with a zone",
		"--start-at=2020-01-31 09:00:00+01:00": " ago",
		"--start-at=2200-01-31t09:00:00z":      "more than a day",
	} {
		p := newTestProgram()
		status := p.Run(t.Context(), strings.Split("bench,run,"+flags, ","))
		if status != cli.ExitUsage || !strings.Contains(p.err.String(), want) {
			t.Errorf("%s: status %d, want %q in %s", flags, status, want, p.err.String())
		}
	}
}
