package main

import (
	"errors"
	"fmt"

	"vertebra/bench/faults/scenarios"
	"vertebra/bench/page"
)

// isolation returns what the clients in dc2 and dc3 see beside other work, and beside faults of dc1. Failed requests
// are a result here, so they do not prevent publication.
func (r *results) isolation() string {
	t := newTable("beside", "read p50 / p99, ms", "longest read, ms", "search p50 / p99, ms", "write p50 / p99, ms",
		"longest write, ms", "failed reads and searches", "failed writes")
	for _, row := range []struct{ kind, title string }{
		{"split", "one split"}, {"flood", "a flood"},
		{"detour", "a slow dc1"}, {"flap", "an intermittent dc1"}, {"cut", "a lost dc1"},
	} {
		turns := decode[scenarios.IsolationTurns](r, "isolation/"+row.kind+"/isolation")
		if len(turns) != 1 || len(turns[0].Beside.Centres) != len(centres) {
			r.err = errors.Join(r.err, fmt.Errorf("%s needs one turn across data centres", row.title))
			continue
		}
		switch row.kind {
		case "split":
			t.row(healthyRow("nothing", turns[0].Alone.Centres)...)
		case "flood":
			row.title += " of " + page.Figure(turns[0].Rate) + " writes/s"
		}
		t.row(healthyRow(row.title, turns[0].Beside.Centres)...)
	}
	return t.String()
}

// healthyRow returns the worse latencies of dc2 and dc3, and the failures of both.
func healthyRow(title string, all []scenarios.CentreReadings) []any {
	a, b := all[1], all[2]
	return []any{
		title, worse(a.Reads, b.Reads), milliseconds(max(a.Reads.Max, b.Reads.Max)), worse(a.Searches, b.Searches),
		worse(a.Writes, b.Writes), milliseconds(max(a.Writes.Max, b.Writes.Max)),
		a.Reads.Unserved() + b.Reads.Unserved() + a.Searches.Unserved() + b.Searches.Unserved(),
		a.Writes.Unserved() + b.Writes.Unserved(),
	}
}

// worse returns the cell for the higher p50 and the higher p99.
func worse(a, b scenarios.RequestSummary) string {
	if min(a.Succeeded, b.Succeeded) < minTailRequests {
		return tooFew
	}
	return percentiles(milliseconds(max(a.P50, b.P50)), milliseconds(max(a.P99, b.P99)))
}
