package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// Layout describes one side of a [Comparison]: several independent clusters, each with the given nodes and shards.
type Layout struct{ Clusters, Nodes, Shards int }

func (l Layout) totalNodes() int { return l.Clusters * l.Nodes }

// String implements fmt.Stringer.
func (l Layout) String() string {
	cluster := fmt.Sprintf("%d nodes, %s", l.Nodes, english.Plural(l.Shards, "shard", ""))
	if l.Clusters == 1 {
		return cluster
	}
	return fmt.Sprintf("%d × (%s)", l.Clusters, cluster)
}

// Comparison describes two layouts whose nodes receive the same load.
type Comparison struct {
	// Sides holds the baseline, and then the single cluster that is compared with it.
	Sides [2]Layout
	// ReadLeases is the value of --read-leases for all nodes.
	ReadLeases string
}

// CompareShards returns a comparison of two clusters that differ only in their number of shards.
func CompareShards(nodes, few, many int, readLeases string) Comparison {
	return Comparison{[2]Layout{{1, nodes, few}, {1, nodes, many}}, readLeases}
}

// CompareNodes returns a comparison of one large cluster with small clusters that together have as many nodes, or
// nearly so. Each small cluster has the given shards, and the large one has as many for each node. If that would exceed
// maxShards, both sides get fewer.
func CompareNodes(small, large, shards, maxShards int, readLeases string) Comparison {
	shards = min(shards, maxShards*small/large)
	baseline := Layout{(large + small/2) / small, small, shards}
	return Comparison{[2]Layout{baseline, {1, large, shards * large / small}}, readLeases}
}

// Capacity configures a benchmark of how CPU time grows with shards and nodes. Each comparison has these steps:
//
//  1. Start and load both sides, and wait for the work that follows the load.
//  2. Measure their idle CPU. This precedes all requests, because reads leave leases behind and writes leave deferred
//     work, and neither is an idle cost.
//  3. For each mix, measure the capacity of both sides in a closed loop.
//  4. Offer the same share of the lower capacity to each side, in alternating turns. The cost of a request falls as
//     batches grow, so two sides are comparable only at the same rate for each node.
type Capacity struct {
	// Plan is the base plan. Its people and clients are those of a whole side.
	Plan        Plan
	Comparisons []Comparison
	Mixes       []bench.Mix
	// Turns is the number of measurements of each side, and Share the part of the capacity that is offered.
	Turns int
	Share float64
}

// CapacityResult holds the measurements of one comparison. Its arrays have the order of [Comparison.Sides].
type CapacityResult struct {
	Comparison
	// IdleCores is the median CPU use of all nodes of a side, and IdleMemory their resident bytes.
	IdleCores  [2]float64
	IdleMemory [2]int64
	Mixes      []MixTurns
}

// MixTurns holds the turns of one mix on both sides.
type MixTurns struct {
	Name  string
	Turns [2][]outcome.Phase
}

// Measure runs the benchmark. On error it returns the results so far.
func (c Capacity) Measure(ctx context.Context) (all []CapacityResult, err error) {
	var sides [2]side
	stop := func() error { return errors.Join(sides[0].stop(), sides[1].stop()) }
	defer func() { err = errors.Join(err, stop()) }()
	for i, comparison := range c.Comparisons {
		// An import takes long, so comparisons that differ only in their leases share one.
		if i > 0 && (!c.Plan.Import || comparison.Sides != c.Comparisons[i-1].Sides) {
			if err := stop(); err != nil {
				return all, err
			}
		}
		title := fmt.Sprintf("%v against %v, read leases %s", comparison.Sides[1], comparison.Sides[0], comparison.ReadLeases)
		c.Plan.OnProgress(title)
		if err := c.start(ctx, comparison, &sides); err != nil {
			return all, fmt.Errorf("%s: %w", title, err)
		}
		result, err := c.compare(ctx, comparison, sides)
		if err == nil || len(result.Mixes) > 0 {
			all = append(all, result)
		}
		if err != nil {
			return all, fmt.Errorf("%s: %w", title, err)
		}
	}
	return all, nil
}

// start starts both sides, or restarts them if they are running.
func (c Capacity) start(ctx context.Context, comparison Comparison, sides *[2]side) (err error) {
	for i, layout := range comparison.Sides {
		sides[i].plan = comparison.clusterPlan(c.Plan, layout)
		if sides[i].clusters != nil {
			err = sides[i].restart(ctx)
		} else {
			err = sides[i].start(ctx, layout.Clusters)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c Capacity) compare(ctx context.Context, comparison Comparison, sides [2]side) (r CapacityResult, err error) {
	r.Comparison = comparison
	if err := c.settle(ctx, sides); err != nil {
		return r, err
	}
	if err := c.measureIdle(ctx, sides, &r); err != nil {
		return r, err
	}
	for _, mix := range c.Mixes {
		turns, err := c.measureMix(ctx, comparison, sides, mix)
		if err != nil {
			return r, fmt.Errorf("%s: %w", mix.Name, err)
		}
		r.Mixes = append(r.Mixes, MixTurns{mix.Name, turns})
	}
	return r, nil
}

// adaptTime is how long a cluster takes to prefer other leaders after its round trips have changed.
const adaptTime = 35 * time.Second

// settle waits for the work that follows the load, adds any links, and waits for the leaders to reach their preferred
// nodes.
func (c Capacity) settle(ctx context.Context, sides [2]side) error {
	clusters := slices.Concat(sides[0].clusters, sides[1].clusters)
	var servers []meter.Server
	for _, cluster := range clusters {
		servers = append(servers, serversOf(cluster)...)
	}
	// Even the checks of a small load would be a large part of the idle CPU.
	if !c.Plan.Import && !meter.AwaitDuplicateChecks(ctx, servers, c.Plan.Settle) {
		c.Plan.OnProgress("duplicate checks may still be running")
	}
	if c.Plan.Import || c.Plan.Load.People >= largeLoad {
		if err := c.Plan.settle(ctx, servers, 0); err != nil {
			return err
		}
	}
	if len(c.Plan.Links) > 0 {
		for _, cluster := range clusters {
			if err := cluster.SetLinks(c.Plan.Links); err != nil {
				return err
			}
		}
		if err := faults.Sleep(ctx, adaptTime); err != nil {
			return err
		}
	}
	for _, cluster := range clusters {
		if err := cluster.WaitForLeaders(ctx); err != nil {
			return err
		}
	}
	return nil
}

// measureIdle measures both sides at the same time, once for each turn.
func (c Capacity) measureIdle(ctx context.Context, sides [2]side, r *CapacityResult) error {
	var cores [2][]float64
	for range c.Turns {
		before := [2]sideUsage{sides[0].usage(ctx), sides[1].usage(ctx)}
		if err := faults.Sleep(ctx, c.Plan.Measure); err != nil {
			return err
		}
		for i := range sides {
			after := sides[i].usage(ctx)
			cores[i] = append(cores[i], (after.cpu-before[i].cpu).Seconds()/after.at.Sub(before[i].at).Seconds())
			r.IdleCores[i], r.IdleMemory[i] = outcome.Median(cores[i]), after.memory
		}
	}
	return nil
}

func (c Capacity) measureMix(ctx context.Context, comparison Comparison, sides [2]side, mix bench.Mix) (turns [2][]outcome.Phase, err error) {
	var stages [2]*Stage
	for i := range sides {
		var disconnect func()
		if stages[i], disconnect, err = sides[i].connect(ctx, mix); err != nil {
			return turns, err
		}
		defer disconnect()
	}
	return c.alternate(ctx, comparison, stages)
}

// alternate measures the capacity of both stages, and then runs their turns at the same rate for each node. The side
// that goes first changes with each turn. Every turn has a warm-up, because read leases lapse while a side waits.
func (c Capacity) alternate(ctx context.Context, comparison Comparison, stages [2]*Stage) (turns [2][]outcome.Phase, err error) {
	var nodes, capacity [2]float64
	for i, stage := range stages {
		phase, err := stage.RunPhase(ctx, "capacity", 0)
		if err != nil {
			return turns, err
		}
		if phase.Successes() == 0 {
			return turns, fmt.Errorf("cannot measure the capacity of %v: no request succeeded", comparison.Sides[i])
		}
		nodes[i], capacity[i] = float64(comparison.Sides[i].totalNodes()), float64(phase.Successes())/phase.Seconds
	}
	perNode := c.Share * min(capacity[0]/nodes[0], capacity[1]/nodes[1])
	c.Plan.OnProgress(fmt.Sprintf("%s: capacity %.0f/s against %.0f/s; offering %.0f/s to each node",
		stages[0].plan.Load.Mix.Name, capacity[1], capacity[0], perNode))
	for turn := range c.Turns {
		for k := range stages {
			i := (k + turn) % len(stages)
			phase, err := stages[i].RunPhase(ctx, fmt.Sprintf("turn %d", turn+1), perNode*nodes[i])
			if err != nil {
				return turns, err
			}
			turns[i] = append(turns[i], phase)
		}
	}
	return turns, nil
}
