package page

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/bench/outcome"
)

func TestMergedReportsShowEachDataCentreBeforeTheGenerators(t *testing.T) {
	var runs []outcome.Run
	for i, centre := range []string{"dc1", "dc2", "dc1"} {
		took := func(kind outcome.Kind, ms int) outcome.Operation {
			latencies := slices.Repeat([]time.Duration{time.Duration(ms+i) * time.Millisecond}, 500)
			return outcome.Operation{Kind: kind, Count: 500, Latency: outcome.HistogramOf(latencies)}
		}
		runs = append(runs, outcome.Run{
			Generator: &outcome.Generator{Index: i, Count: 4, DataCentre: centre},
			Phases: []outcome.Phase{{
				Seconds: 1, Control: new(took(outcome.KindRead, 2)), Lateness: new(took("", 1).Latency),
				Operations: []outcome.Operation{
					took(outcome.KindWrite, 30), took(outcome.KindSearch, 20), took(outcome.KindRead, 10),
				},
			}},
		})
	}
	merged, err := outcome.Merge(runs)
	if err != nil {
		t.Fatal(err)
	}
	if got := resultOf(merged[0]).Answered; got != "4,500" {
		t.Errorf("%s/s completed, want 4,500 without the controls", got)
	}
	var text, markdown strings.Builder
	if err := errors.Join(WriteText(&text, merged[0]), WriteMarkdown(&markdown, merged)); err != nil {
		t.Fatal(err)
	}
	const want = "dc1 read 1,000 10.0 12.0 0 0 dc1 search 1,000 20.0 22.0 0 0 dc1 write 1,000 30.0 32.0 0 0 " +
		"dc1 control 1,000 2.00 4.00 0 0 dc1 lateness 1,000 1.00 3.00 0 0 dc2 read 500 11.0 11.0 0 0"
	separators := regexp.MustCompile(`(</?t[dr]>|[\s|])+`)
	for _, report := range []string{text.String(), markdown.String(), written(t, merged...)} {
		lead, _, _ := strings.Cut(separators.ReplaceAllString(report, " "), "offered/s")
		if !strings.Contains(lead, want) {
			t.Errorf("the report starts with:\n%s", lead)
		}
	}
}

func TestOneGeneratorHasARowForEachDataCentreThatItAddressed(t *testing.T) {
	for generator, want := range map[string][]string{
		"":    {"dc1", "dc2", "one generator for all data centres"},
		"dc1": {"dc1", "dc2 from dc1", "generator in dc1"},
	} {
		r := outcome.Run{
			Settings: outcome.Settings{System: "vertebra", DataCentres: []string{"dc1", "dc2"}, GeneratorCentre: generator},
			Phases: []outcome.Phase{{Operations: []outcome.Operation{
				{Kind: outcome.KindRead, DataCentre: "dc1", Count: 1}, {Kind: outcome.KindRead, DataCentre: "dc2", Count: 1},
			}}},
		}
		rows := readTable(r)
		if len(rows) != 3 || rows[1][0] != want[0] || rows[2][0] != want[1] || !strings.Contains(describe(r), want[2]) {
			t.Errorf("got %q and %q, want %q", rows, describe(r), want)
		}
	}
}
