package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// Capacity configures a benchmark that compares clusters of several sizes.
type Capacity struct {
	// Plan is the base plan. Each cluster overrides its numbers of nodes and shards.
	Plan Plan
	// Each combination of Nodes and Shards is measured while idle. Mixes run only with the first number of shards.
	Nodes, Shards []int
	Mixes         []bench.Mix
}

// CapacityResult holds the measurements of one cluster.
type CapacityResult struct {
	Nodes, Shards int
	// IdleCores and IdleMemory are the CPU use and the resident bytes of all nodes of the empty cluster.
	IdleCores  float64
	IdleMemory int64
	// Phases has one phase for each mix, named after it.
	Phases []outcome.Phase
}

// Measure runs the benchmark. On error it returns the results so far.
func (c Capacity) Measure(ctx context.Context) (all []CapacityResult, err error) {
	for _, shards := range c.Shards {
		for _, nodes := range c.Nodes {
			c.Plan.OnProgress(fmt.Sprintf("%d nodes, %d shards", nodes, shards))
			result, err := c.measureCluster(ctx, nodes, shards)
			if err != nil {
				return all, fmt.Errorf("%d nodes with %d shards: %w", nodes, shards, err)
			}
			all = append(all, result)
		}
		c.Mixes = nil
	}
	return all, nil
}

func (c Capacity) measureCluster(ctx context.Context, nodes, shards int) (r CapacityResult, err error) {
	lab, load := c.Plan.Lab, c.Plan.Load
	lab.Nodes, lab.Shards, lab.Bare = nodes, shards, true
	cluster, err := faults.StartCluster(ctx, lab)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	r.Nodes, r.Shards = nodes, shards
	if err := cluster.WaitForLeaders(ctx); err != nil {
		return r, err
	}
	servers := serversOf(cluster)
	if r.IdleCores, r.IdleMemory, err = c.measureIdle(ctx, servers); err != nil || len(c.Mixes) == 0 {
		return r, err
	}
	if err := fill(ctx, cluster, func(w io.Writer) error { return writePeople(w, load, 0, load.People) }); err != nil {
		return r, err
	}
	if !meter.AwaitDuplicateChecks(ctx, servers, restMost) {
		c.Plan.OnProgress("duplicate checks may still be running")
	}
	for _, mix := range c.Mixes {
		one, err := Growth{Plan: c.Plan}.ask(ctx, cluster, mix, load.People)
		if err != nil {
			return r, fmt.Errorf("%s: %w", mix.Name, err)
		}
		one.Phase.Name = mix.Name
		r.Phases = append(r.Phases, one.Phase)
	}
	return r, nil
}

// startUpTime is how long a new cluster is given to write its shards' markers, before it counts as idle.
const startUpTime = 4 * time.Second

func (c Capacity) measureIdle(ctx context.Context, servers []meter.Server) (cores float64, memory int64, err error) {
	if err := faults.Sleep(ctx, startUpTime); err != nil {
		return 0, 0, err
	}
	before, began := make([]meter.Usage, len(servers)), make([]time.Time, len(servers))
	for i, s := range servers {
		before[i], began[i] = s.Read(ctx), time.Now()
	}
	if err := faults.Sleep(ctx, c.Plan.Measure); err != nil {
		return 0, 0, err
	}
	for i, s := range servers {
		elapsed := time.Since(began[i])
		used := s.Since(before[i], s.Read(ctx))
		cores += used.CPU / 1e6 / elapsed.Seconds()
		memory += used.Memory
	}
	return cores, memory, nil
}

// WriteCapacity writes two Markdown tables. It compares CPU per operation with the first result, which must exist.
func WriteCapacity(w io.Writer, results []CapacityResult) error {
	var b strings.Builder
	fmt.Fprintf(&b, "| workload | nodes | shards | ops/s | failed | CPU µs/op | relative to %d nodes |\n", results[0].Nodes)
	b.WriteString("|---|---|---|---|---|---|---|\n")
	for i, base := range results[0].Phases {
		for _, r := range results {
			if i >= len(r.Phases) {
				continue
			}
			p := r.Phases[i]
			cpu := outcome.CPUPerOperation(p)
			fmt.Fprintf(&b, "| %s | %d | %d | %.0f | %d | %.0f | %.2f |\n", p.Name, r.Nodes, r.Shards,
				float64(p.Successes())/p.Seconds, p.Wrong(), cpu, cpu/outcome.CPUPerOperation(base))
		}
	}
	b.WriteString("\n| shards | nodes | idle cores, all nodes | idle cores per node | resident MiB per node |\n")
	b.WriteString("|---|---|---|---|---|\n")
	for _, r := range results {
		fmt.Fprintf(&b, "| %d | %d | %.3f | %.3f | %d |\n",
			r.Shards, r.Nodes, r.IdleCores, r.IdleCores/float64(r.Nodes), r.IdleMemory/int64(r.Nodes)>>20)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
