package harness

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"vertebra/bench/outcome"
)

// WriteCapacity writes Markdown tables of the CPU time per operation without the idle cost, if any mix ran, and of the
// idle cost. It then divides the idle cost between nodes and shards.
func WriteCapacity(w io.Writer, results []CapacityResult) error {
	var b, mixes strings.Builder
	for _, r := range results {
		for _, mix := range r.Mixes {
			r.writeMix(&mixes, mix)
		}
	}
	if mixes.Len() > 0 {
		b.WriteString("| workload | cluster | baseline | read leases | offered/s | failed " +
			"| CPU µs/op | baseline CPU µs/op | ratio | ratios of the turns |\n")
		b.WriteString(strings.Repeat("|---", 10) + "|\n" + mixes.String() + "\n")
	}
	b.WriteString("| cluster | baseline | read leases | idle cores per node | baseline idle cores per node | ratio " +
		"| resident MiB per node | baseline resident MiB per node |\n")
	b.WriteString(strings.Repeat("|---", 8) + "|\n")
	for _, r := range results {
		var cores [2]float64
		var memory [2]int64
		for i, side := range r.Sides {
			cores[i], memory[i] = r.IdleCores[i]/float64(side.totalNodes()), r.IdleMemory[i]/int64(side.totalNodes())>>20
		}
		fmt.Fprintf(&b, "| %v | %v | %s | %.4f | %.4f | %s | %d | %d |\n",
			r.Sides[1], r.Sides[0], r.ReadLeases, cores[1], cores[0], costRatio(cores[1], cores[0]), memory[1], memory[0])
	}
	for _, r := range results {
		r.writeIdleCosts(&b)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// writeIdleCosts writes the idle cost of a node and of a shard, if the sides differ only in their shards. The
// difference between the sides is the cost of the additional shards, and the nodes account for the rest.
func (r CapacityResult) writeIdleCosts(b *strings.Builder) {
	few, many := r.Sides[0], r.Sides[1]
	if few.Nodes != many.Nodes || few.Shards == many.Shards {
		return
	}
	shard := (r.IdleCores[1] - r.IdleCores[0]) / float64(many.Shards-few.Shards)
	node := (r.IdleCores[0] - shard*float64(few.Shards)) / float64(few.Nodes)
	costs := fmt.Sprintf("%.4f cores per node, plus %.4f per shard with all its replicas", node, shard)
	if shard <= 0 || node <= 0 {
		costs = "too noisy to divide between nodes and shards"
	}
	fmt.Fprintf(b, "\nIdle cost from %d and %d shards, read leases %s: %s.\n", few.Shards, many.Shards, r.ReadLeases, costs)
}

// Costs returns each side's CPU time per operation in each turn, in microseconds above the idle cost. The failures are
// those of both sides, and include unsent requests.
func (r CapacityResult) Costs(mix MixTurns) (costs [2][]float64, failed int64) {
	for i, turns := range mix.Turns {
		for _, turn := range turns {
			costs[i], failed = append(costs[i], cpuAboveIdle(turn, r.IdleCores[i])), failed+turn.Wrong()+turn.Unsent
		}
	}
	return costs, failed
}

// writeMix writes the row of one mix.
func (r CapacityResult) writeMix(b *strings.Builder, mix MixTurns) {
	costs, failed := r.Costs(mix)
	spread := "-"
	if slices.Min(slices.Concat(costs[:]...)) > 0 {
		var ratios []float64
		for turn := range costs[0] {
			ratios = append(ratios, costs[1][turn]/costs[0][turn])
		}
		spread = fmt.Sprintf("%.2f to %.2f", slices.Min(ratios), slices.Max(ratios))
	}
	cost, baseline := outcome.Median(costs[1]), outcome.Median(costs[0])
	fmt.Fprintf(b, "| %s | %v | %v | %s | %.0f | %d | %.0f | %.0f | %s | %s |\n", mix.Name, r.Sides[1], r.Sides[0],
		r.ReadLeases, mix.Turns[1][0].Rate, failed, cost, baseline, costRatio(cost, baseline), spread)
}

// cpuAboveIdle returns the servers' CPU time per successful operation in microseconds, less what they use when idle.
func cpuAboveIdle(p outcome.Phase, idleCores float64) float64 {
	return outcome.CPUPerOperation(p) - idleCores*p.Seconds*1e6/float64(max(p.Successes(), 1))
}

// costRatio formats the ratio of two costs, or returns a dash if either is too small to measure.
func costRatio(cost, baseline float64) string {
	if cost <= 0 || baseline <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", cost/baseline)
}
