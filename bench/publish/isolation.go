package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/bench/outcome"
	"vertebra/bench/page"
)

// isolationTurn has the fields of scenarios.IsolationTurn that the tables show. That package would link a whole node.
type isolationTurn struct {
	Old    bool             `json:"old"`
	Alone  outcome.Readings `json:"alone"`
	Beside outcome.Readings `json:"beside"`
	Rate   float64          `json:"rate"`
}

// isolation returns what the clients in dc2 and dc3 see beside other work. Failed requests are a result here and in
// the table of faults, so they do not prevent publication.
func (r *results) isolation() string {
	t := newTable("beside", "read p50 / p99, ms", "longest read, ms", "search p50 / p99, ms", "write p50 / p99, ms",
		"longest write, ms", "failed reads and searches", "failed writes")
	for _, turn := range r.turns("isolation/split", len(centres)) {
		t.row(healthyRow("nothing", turn.Alone.Centres)...)
		t.row(healthyRow("one split", turn.Beside.Centres)...)
	}
	for _, turn := range r.turns("isolation/flood", len(centres)) {
		t.row(healthyRow("a flood of "+page.Figure(turn.Rate)+" writes/s", turn.Beside.Centres)...)
	}
	return t.String()
}

// turns returns the turns of `vertebra bench isolation` in a folder, which must have clients in n data centres.
func (r *results) turns(folder string, n int) []isolationTurn {
	turns := decode[[]isolationTurn](r, folder+"/isolation")
	unfit := func(t isolationTurn) bool { return t.Old || len(t.Beside.Centres) != n }
	if len(turns) == 0 || slices.ContainsFunc(turns, unfit) {
		r.err = errors.Join(r.err, fmt.Errorf("%s needs turns of one build, with clients in %d data centres", folder, n))
		return nil
	}
	return turns
}

// faults returns the worst that the clients of healthy nodes see during each fault. The control is the time before all
// faults of nine nodes.
func (r *results) faults() string {
	t := newTable("fault", "nodes", "longest read or search, ms", "longest write, ms", "failed requests")
	var control []outcome.CentreReadings
	for _, f := range []struct {
		nodes, clientCentres int
		kind, title          string
	}{
		{3, 3, "detour", "dc1 is slow"},
		{3, 3, "flap", "dc1 is intermittent"},
		{3, 1, "centre-link", "the link between dc1 and dc3 is cut"},
		{9, 1, "centre-link", "the same link is cut"},
		{9, 1, "centre-lost", "dc1 is lost"},
		{9, 1, "link-congested", "the link between dc1 and dc3 is slow, and then cut"},
		{9, 1, "centre-congested", "dc1 is slow, and then lost"},
		{9, 1, "link-lossy", "the link between dc1 and dc3 loses 30% of its packets"},
		{9, 1, "centre-lossy", "both links of dc1 do"},
		{9, 1, "centre-forgotten", "a firewall forgets the connections of dc3"},
		{9, 1, "all-forgotten", "it forgets all connections"},
		{9, 1, "leader-link", "the link to one leader is cut"},
		{9, 1, "neighbour-link", "the link to a neighbour is cut"},
		{9, 1, "neighbour-stranded", "a neighbour cannot reach other data centres"},
		{9, 1, "leader-stranded", "the same, and it leads"},
		{9, 1, "neighbour-paused", "a neighbour is paused"},
		{9, 1, "leader-paused", "the same, and it leads"},
		{9, 1, "neighbour-slow", "a neighbour's round trips take 300 ms"},
		{9, 1, "neighbour-killed", "a neighbour is killed"},
	} {
		var during []outcome.CentreReadings
		for _, turn := range r.turns(fmt.Sprintf("faults/%d-%s", f.nodes, f.kind), f.clientCentres) {
			healthy := turn.Beside.Centres
			if f.clientCentres > 1 {
				healthy = healthy[1:] // dc1 has the fault
			}
			during = append(during, healthy...)
			if f.nodes == 9 {
				control = append(control, turn.Alone.Centres...)
			}
		}
		t.row(faultRow(f.title, f.nodes, during)...)
	}
	t.row(faultRow("none", 9, control)...)
	var reads, searches []float64
	for _, c := range control {
		reads, searches = append(reads, milliseconds(c.Reads.P50)), append(searches, milliseconds(c.Searches.P50))
	}
	const usual = "%s\nBefore the faults, a typical read of nine nodes takes %s ms, and an exact search %s."
	return fmt.Sprintf(usual, t, page.Figure(outcome.Median(reads)), page.Figure(outcome.Median(searches)))
}

// faultRow returns the longest successful requests among the readings, and all their failures.
func faultRow(title string, nodes int, readings []outcome.CentreReadings) []any {
	var read, write time.Duration
	failed := 0
	for _, c := range readings {
		read, write = max(read, c.Reads.Max, c.Searches.Max), max(write, c.Writes.Max)
		failed += c.Reads.Unserved() + c.Searches.Unserved() + c.Writes.Unserved()
	}
	return []any{title, nodes, milliseconds(read), milliseconds(write), failed}
}

// healthyRow returns the worse latencies of dc2 and dc3, and the failures of both.
func healthyRow(title string, all []outcome.CentreReadings) []any {
	a, b := all[1], all[2]
	return []any{
		title, worse(a.Reads, b.Reads), milliseconds(max(a.Reads.Max, b.Reads.Max)), worse(a.Searches, b.Searches),
		worse(a.Writes, b.Writes), milliseconds(max(a.Writes.Max, b.Writes.Max)),
		a.Reads.Unserved() + b.Reads.Unserved() + a.Searches.Unserved() + b.Searches.Unserved(),
		a.Writes.Unserved() + b.Writes.Unserved(),
	}
}

// worse returns the cell for the higher p50 and the higher p99.
func worse(a, b outcome.RequestSummary) string {
	if min(a.Succeeded, b.Succeeded) < minTailRequests {
		return tooFew
	}
	return percentiles(milliseconds(max(a.P50, b.P50)), milliseconds(max(a.P99, b.P99)))
}
