package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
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
	// Alone runs all steps for the compared side, and then for the baseline, so that neither takes the other's cores. The
	// capacity of the compared side then sets the rate.
	Alone bool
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
	// nodeRate is the rate that each node is offered, or zero until a capacity has been measured.
	nodeRate float64
}

// Measure runs the benchmark. On error it returns the results so far.
func (c Capacity) Measure(ctx context.Context) (all []CapacityResult, err error) {
	var sides [2]side
	defer func() { err = errors.Join(err, sides[0].stop(), sides[1].stop()) }()
	rounds := [][]int{{0, 1}}
	if c.Alone {
		rounds = [][]int{{1}, {0}}
	}
	for _, comparison := range c.Comparisons {
		title := fmt.Sprintf("%v against %v, read leases %s", comparison.Sides[1], comparison.Sides[0], comparison.ReadLeases)
		c.Plan.OnProgress(title)
		result := CapacityResult{Comparison: comparison, Mixes: make([]MixTurns, len(c.Mixes))}
		for _, running := range rounds {
			if err == nil {
				err = c.compare(ctx, &sides, running, &result)
			}
		}
		result.Mixes = slices.DeleteFunc(result.Mixes, func(m MixTurns) bool { return min(len(m.Turns[0]), len(m.Turns[1])) < c.Turns })
		if err == nil || len(result.Mixes) > 0 {
			all = append(all, result)
		}
		if err != nil {
			return all, fmt.Errorf("%s: %w", title, err)
		}
	}
	return all, nil
}

// start leaves exactly the given sides running. An import takes long, so comparisons that differ only in their leases
// share one.
func (c Capacity) start(ctx context.Context, comparison Comparison, sides *[2]side, running []int) (err error) {
	if !c.Plan.Import || comparison.Sides != [2]Layout{sides[0].layout, sides[1].layout} {
		if err := errors.Join(sides[0].stop(), sides[1].stop()); err != nil {
			return err
		}
	}
	for _, i := range running {
		sides[i].layout = comparison.Sides[i]
		sides[i].plan = comparison.clusterPlan(c.Plan, sides[i].layout)
		if sides[i].clusters != nil {
			err = sides[i].restart(ctx)
		} else {
			err = sides[i].start(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// compare adds the measurements of the given sides to r.
func (c Capacity) compare(ctx context.Context, sides *[2]side, running []int, r *CapacityResult) error {
	if err := c.start(ctx, r.Comparison, sides, running); err != nil {
		return err
	}
	if err := c.settle(ctx, *sides); err != nil {
		return err
	}
	if err := c.measureIdle(ctx, *sides, running, r); err != nil {
		return err
	}
	for i, mix := range c.Mixes {
		r.Mixes[i].Name = mix.Name
		if err := c.measureMix(ctx, *sides, running, mix, &r.Mixes[i]); err != nil {
			return fmt.Errorf("%s: %w", mix.Name, err)
		}
	}
	return nil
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

// measureIdle measures the running sides at the same time, once for each turn.
func (c Capacity) measureIdle(ctx context.Context, sides [2]side, running []int, r *CapacityResult) error {
	var cores [2][]float64
	for range c.Turns {
		before := [2]sideUsage{sides[0].usage(ctx), sides[1].usage(ctx)}
		if err := faults.Sleep(ctx, c.Plan.Measure); err != nil {
			return err
		}
		for _, i := range running {
			after := sides[i].usage(ctx)
			cores[i] = append(cores[i], (after.cpu-before[i].cpu).Seconds()/after.at.Sub(before[i].at).Seconds())
			r.IdleCores[i], r.IdleMemory[i] = outcome.Median(cores[i]), after.memory
		}
	}
	return nil
}

func (c Capacity) measureMix(ctx context.Context, sides [2]side, running []int, mix bench.Mix, m *MixTurns) error {
	var stages []sideStage
	for _, i := range running {
		stage, disconnect, err := sides[i].connect(ctx, mix)
		if err != nil {
			return err
		}
		defer disconnect()
		stages = append(stages, sideStage{stage, i, sides[i].layout})
	}
	return c.alternate(ctx, stages, m)
}

// sideStage is the stage of a running side.
type sideStage struct {
	*Stage
	side   int
	layout Layout
}

// alternate measures the capacity of the stages, and then runs their turns at the same rate for each node, which is
// that of m if it has one. The side that goes first changes with each turn. Every turn has a warm-up, because read
// leases lapse while a side waits.
func (c Capacity) alternate(ctx context.Context, stages []sideStage, m *MixTurns) error {
	lowest := math.Inf(1)
	for _, stage := range stages {
		phase, err := stage.RunPhase(ctx, "capacity", 0)
		if err != nil {
			return err
		}
		if phase.Successes() == 0 {
			return fmt.Errorf("cannot measure the capacity of %v: no request succeeded", stage.layout)
		}
		capacity := float64(phase.Successes()) / phase.Seconds
		c.Plan.OnProgress(fmt.Sprintf("%s: the capacity of %v is %.0f/s", m.Name, stage.layout, capacity))
		lowest = min(lowest, capacity/float64(stage.layout.totalNodes()))
	}
	m.nodeRate = cmp.Or(m.nodeRate, c.Share*lowest)
	c.Plan.OnProgress(fmt.Sprintf("offering %.0f/s to each node", m.nodeRate))
	for turn := range c.Turns {
		for k := range stages {
			stage := stages[(k+turn)%len(stages)]
			phase, err := stage.RunPhase(ctx, fmt.Sprintf("turn %d", turn+1), m.nodeRate*float64(stage.layout.totalNodes()))
			if err != nil {
				return err
			}
			m.Turns[stage.side] = append(m.Turns[stage.side], phase)
		}
	}
	return nil
}
