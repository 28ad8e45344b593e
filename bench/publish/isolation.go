package main

import (
	"maps"
	"slices"

	"vertebra/bench/faults/scenarios"
	"vertebra/bench/page"
)

type turn = scenarios.IsolationTurn

// isolation returns the latency of reads and searches in each data centre, alone and beside writes, as medians of the
// turns.
func (r *results) isolation() string {
	t := newTable("beside", "writes/s", "data centre", "read p50 / p99, ms", "exact search p50 / p99, ms")
	turns := decode[[]turn](r, "isolation/isolation")
	turns = slices.DeleteFunc(turns, func(t turn) bool { return t.Kind != "flood" || t.Old })
	rows := func(title, rate string, of func(turn) scenarios.Readings) {
		reads, searches := map[string][]scenarios.RequestSummary{}, map[string][]scenarios.RequestSummary{}
		for _, turn := range turns {
			for _, c := range of(turn).Centres {
				reads[c.Centre] = append(reads[c.Centre], c.Reads)
				searches[c.Centre] = append(searches[c.Centre], c.Searches)
			}
		}
		if len(reads) == 0 {
			r.check("reads beside "+title, 0, 0)
		}
		for _, centre := range slices.Sorted(maps.Keys(reads)) {
			t.row(title, rate, centre, r.medianLatency("reads beside "+title, reads[centre]),
				r.medianLatency("searches beside "+title, searches[centre]))
		}
	}
	rows("nothing", "0", func(t turn) scenarios.Readings { return t.Alone })
	rows("32 writers", page.Figure(median(turns, func(t turn) float64 { return t.Throughput })),
		func(t turn) scenarios.Readings { return t.BesideFew })
	rows("1,024 writers", page.Figure(median(turns, func(t turn) float64 { return t.Rate })),
		func(t turn) scenarios.Readings { return t.Beside })
	return t.String()
}

// medianLatency checks the turns of one measurement, and returns the cell for their median p50 and p99.
func (r *results) medianLatency(what string, turns []scenarios.RequestSummary) string {
	for _, s := range turns {
		r.check(what, int64(s.Succeeded), int64(s.Failed+s.Rejected))
	}
	p50 := median(turns, func(s scenarios.RequestSummary) float64 { return milliseconds(s.P50) })
	p99 := median(turns, func(s scenarios.RequestSummary) float64 { return milliseconds(s.P99) })
	return percentiles(p50, p99)
}
