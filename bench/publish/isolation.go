package main

import (
	"slices"

	"vertebra/bench/faults/scenarios"
	"vertebra/bench/page"
)

type turn = scenarios.IsolationTurn

// isolation returns the latency of reads alone and beside writes, as medians of the turns.
func (r *results) isolation() string {
	t := newTable("reads beside", "read p50 / p99, ms", "writes/s")
	all := decode[[]turn](r, "isolation/isolation")
	row := func(title, kind string, reads func(turn) scenarios.RequestSummary, rate func(turn) float64) {
		turns := slices.DeleteFunc(slices.Clone(all), func(t turn) bool { return t.Kind != kind })
		if len(turns) == 0 {
			r.check("reads beside "+title, 0, 0)
		}
		for _, t := range turns {
			r.check("reads beside "+title, int64(reads(t).Succeeded), int64(reads(t).Failed+reads(t).Rejected))
		}
		p50 := median(turns, func(t turn) float64 { return milliseconds(reads(t).P50) })
		p99 := median(turns, func(t turn) float64 { return milliseconds(reads(t).P99) })
		cell := "0"
		if rate != nil {
			cell = page.Figure(median(turns, rate))
		}
		t.row(title, percentiles(p50, p99), cell)
	}
	beside := func(t turn) scenarios.RequestSummary { return t.Beside.RequestSummary }
	rate := func(t turn) float64 { return t.Rate }
	row("nothing", "load", func(t turn) scenarios.RequestSummary { return t.Alone.RequestSummary }, nil)
	row("a bulk load", "load", beside, rate)
	row("32 writers", "flood", func(t turn) scenarios.RequestSummary { return t.BesideFew.RequestSummary },
		func(t turn) float64 { return t.Throughput })
	row("1,024 writers", "flood", beside, rate)
	return t.String()
}
