package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"vertebra/bench/faults/scenarios"
	"vertebra/bench/page"
)

func (r *results) wan() string {
	t := newTable("request", "client in", "leader in", "p50 ms", "p99 ms", "requests", "failed")
	var bars []page.Bar
	calls := decode[scenarios.WANResult](r, "wan").Calls
	for _, kind := range []string{"linearizable read", "read max-age=5", "linearizable search", "write"} {
		for _, c := range calls {
			if c.Kind != kind {
				continue
			}
			var failed int64
			for _, n := range c.Failed {
				failed += n
			}
			t.row(c.Kind, c.From, cmp.Or(c.Leader, "any"), c.Latency.P50, p99Cell(c.Latency.P99, c.Latency.Count),
				c.Latency.Count, failed)
			if kind == "linearizable read" && c.Leader == "dc1" {
				group := "Client in " + c.From
				bars = append(bars, page.Bar{Group: group, Name: "p50", Value: c.Latency.P50},
					page.Bar{Group: group, Name: "round trip that the lease saves", Value: c.ExpectedMs})
			}
		}
	}
	r.charts["data-centres"] = page.BarChart("Linearizable reads from a shard whose leader is in dc1, in milliseconds", bars)
	return t.String()
}

func (r *results) recovery() string {
	t := newTable("event", "until", "seconds")
	outages := decode[scenarios.Outages](r, "failover-kill")
	var longest time.Duration
	for _, o := range outages {
		longest = max(longest, o.Took)
	}
	const killed = "the node that leads most shards is killed"
	t.row(killed, fmt.Sprintf("all shards accept writes, median of %d", len(outages)),
		median(outages, func(o scenarios.Outage) float64 { return o.Took.Seconds() }))
	t.row(killed, "all shards accept writes, longest", longest.Seconds())
	cut := decode[scenarios.WANResult](r, "wan").Cut
	t.row("an isolated data centre is reconnected", "it serves linearizable reads", cut.HealedRead)
	t.row("an isolated data centre is reconnected", "it accepts writes", cut.HealedWrite)
	return t.String()
}

type turn = scenarios.IsolationTurn

func failedReads(turns []turn) (n int) {
	for _, t := range turns {
		n += t.Alone.Failed + t.Alone.Rejected + t.Beside.Failed + t.Beside.Rejected
	}
	return n
}

// medianP99 returns the cell for the median p99 of one kind of requests over all turns.
func medianP99(turns []turn, requests func(turn) scenarios.RequestSummary) any {
	fewest := minTailRequests
	for _, t := range turns {
		fewest = min(fewest, requests(t).Succeeded)
	}
	return p99Cell(median(turns, func(t turn) time.Duration { return requests(t).P99 }), fewest)
}

func (r *results) background() string {
	t := newTable("other work", "read p99 alone, ms", "read p50 beside it, ms", "read p99 beside it, ms", "failed reads", "rate of the work")
	all := append(decode[[]turn](r, "background/isolation"), decode[[]turn](r, "overload/isolation")...)
	for _, kind := range scenarios.IsolationKinds() {
		turns := slices.DeleteFunc(slices.Clone(all), func(t turn) bool { return t.Kind != kind || t.Old })
		if len(turns) == 0 {
			continue
		}
		t.row(kind, medianP99(turns, func(t turn) scenarios.RequestSummary { return t.Alone }),
			median(turns, func(t turn) time.Duration { return t.Beside.P50 }),
			medianP99(turns, func(t turn) scenarios.RequestSummary { return t.Beside }), failedReads(turns),
			page.Figure(median(turns, func(t turn) float64 { return t.Rate }))+" "+turns[0].Unit+"/s")
	}
	return t.String()
}

func (r *results) overload() string {
	t := newTable("capacity, writes/s", "offered/s", "throughput afterwards / before", "p99 of accepted writes, ms", "leader changes")
	turns, changes := decode[[]turn](r, "overload/isolation"), 0
	for _, t := range turns {
		changes += t.LeaderChanges
	}
	t.row(median(turns, func(t turn) float64 { return t.Capacity }), median(turns, func(t turn) float64 { return t.Offered }),
		median(turns, func(t turn) float64 { return t.ThroughputAfter / t.Throughput }),
		medianP99(turns, func(t turn) scenarios.RequestSummary { return t.Writes }), changes)
	return t.String()
}
