package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/bench/harness"
	"vertebra/bench/outcome"
)

// plan compares the cluster of the capacity plan with three clusters of three nodes.
func (r *results) plan() string {
	all := decode[[]harness.CapacityResult](r, "plan")
	sides := [2]harness.Layout{{Clusters: 3, Nodes: 3, Shards: 32}, {Clusters: 1, Nodes: 9, Shards: 96}}
	if len(all) != 1 || all[0].Sides != sides {
		r.err = errors.Join(r.err, fmt.Errorf("plan.json must compare %v with %v", sides[1], sides[0]))
		return ""
	}
	c := all[0]
	t := newTable("request", "offered/s", "CPU with nine, µs", "CPU with three, µs", "p50 / p99 with nine, ms",
		"p50 / p99 with three, ms")
	for _, row := range []struct{ prefix, title string }{
		{"reads", "read"}, {"trace-exact", "exact search"}, {"trace-postcode=", "the spine day's other searches"},
		{"prescriptions", "a prescription's order, release, dispensing or tracking"}, {"compare-and-set", "PATCH"},
	} {
		at := slices.IndexFunc(c.Mixes, func(m harness.MixTurns) bool { return strings.HasPrefix(m.Name, row.prefix) })
		if at < 0 {
			r.err = errors.Join(r.err, fmt.Errorf("plan.json lacks the workload %s", row.prefix))
			continue
		}
		mix := c.Mixes[at]
		costs, failed := c.Costs(mix)
		r.check("plan.json, "+row.title, minTailRequests, failed) // spread omits a p99 of too few requests
		cpu := func(side int) float64 { return outcome.Median(costs[side]) }
		latency := func(side int) string { return spread(total(mix.Turns[side], anyOperation).Latency()) }
		if min(cpu(0), cpu(1)) <= 0 {
			r.err = errors.Join(r.err, fmt.Errorf("plan.json, %s: the CPU time is not above the idle cost", row.title))
			continue
		}
		t.row(row.title, mix.Turns[1][0].Rate, cpu(1), cpu(0), latency(1), latency(0))
	}
	const idle = "%s\nWhen idle, the nine nodes use %.2f cores, and the three small clusters together %.2f."
	return fmt.Sprintf(idle, t, c.IdleCores[1], c.IdleCores[0])
}
