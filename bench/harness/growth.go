package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// Growth configures a benchmark that loads a cluster in steps and measures it at each size.
type Growth struct {
	// Plan is the base plan. Each step overrides its patient count and mix.
	Plan Plan
	// People lists the sizes in ascending order. All Mixes run at each size.
	People []int
	Mixes  []bench.Mix
	// If set, WorkingSet limits the number of patients requested. A fixed working set separates the cost of size from that
	// of cache misses.
	WorkingSet int `json:"Asked"`
}

// GrowthResult is the result of one mix at one size.
type GrowthResult struct {
	People int           `json:"people"`
	Mix    string        `json:"mix"`
	Phase  outcome.Phase `json:"phase"`
	// DiskBytes is the total size of the data directories.
	DiskBytes int64 `json:"disk_bytes"`
	// LoadRate is the patients per second of the load that reached this size.
	LoadRate float64 `json:"loaded_per_s"`
}

// Grow runs the benchmark and passes each result to the callback. On error it returns the results so far.
func Grow(ctx context.Context, g Growth, report func(GrowthResult) error) (all []GrowthResult, err error) {
	g.Plan.Lab.Bare = true
	cluster, err := g.Plan.startCluster(ctx, g.Plan.Lab)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	held := 0
	for _, size := range g.People {
		began := time.Now()
		if err := g.Plan.loadPeople(ctx, cluster, held, size); err != nil {
			return all, err
		}
		loadRate := float64(size-held) / time.Since(began).Seconds()
		g.Plan.OnProgress(fmt.Sprintf("%d people, %.0f loaded per second", size, loadRate))
		if err := g.Plan.settle(ctx, serversOf(cluster), size-held); err != nil {
			return all, err
		}
		held = size
		for _, mix := range g.Mixes {
			one, err := g.ask(ctx, cluster, mix, size)
			if err != nil {
				return all, fmt.Errorf("%s of %d people: %w", mix.Name, size, err)
			}
			one.LoadRate = loadRate
			all = append(all, one)
			if err := report(one); err != nil {
				return all, err
			}
		}
	}
	return all, nil
}

// ask runs one mix at the cluster's current size.
func (g Growth) ask(ctx context.Context, cluster *faults.Cluster, mix bench.Mix, size int) (one GrowthResult, err error) {
	p := g.Plan
	p.Load.Mix, p.Load.People = mix, size
	if g.WorkingSet > 0 {
		p.Load.People = min(g.WorkingSet, size)
	}
	p.Running = nodesOf(cluster)
	stage, err := Prepare(ctx, p)
	if err != nil {
		return one, err
	}
	defer func() { err = errors.Join(err, stage.Close()) }()
	phase, err := stage.RunPhase(ctx, fmt.Sprintf("%d people, %s", size, mix.Name), p.Rate)
	if err != nil {
		return one, err
	}
	return GrowthResult{People: size, Mix: mix.Name, Phase: phase, DiskBytes: meter.DirSize(cluster.Dir())}, nil
}

const grownFormat = "%10s  %-18s %9s %9s %9s %9s %9s %10s %9s %9s\n"

// WriteGrowthHeader writes the head of a table that WriteGrowthRow continues.
func WriteGrowthHeader(w io.Writer) error {
	_, err := fmt.Fprintf(w, grownFormat, "people", "workload", "ops/s", "p50 ms", "p90 ms", "p99 ms", "failed",
		"CPU µs/op", "memory MB", "disk MB")
	return err
}

// WriteGrowthRow writes a row for all operations of the mix together.
func WriteGrowthRow(w io.Writer, g GrowthResult) error {
	latency, memory := g.Phase.Latency(), int64(0)
	for _, s := range g.Phase.Servers {
		memory += s.Memory
	}
	ms := func(percentile float64) string {
		if !latency.Supports(percentile) {
			return "-"
		}
		return fmt.Sprintf("%.3f", float64(latency.At(percentile))/float64(time.Millisecond))
	}
	_, err := fmt.Fprintf(w, grownFormat, fmt.Sprint(g.People), g.Mix, fmt.Sprintf("%.0f", float64(g.Phase.Successes())/g.Phase.Seconds), ms(50), ms(90), ms(99),
		fmt.Sprint(g.Phase.Wrong()), fmt.Sprintf("%.1f", outcome.CPUPerOperation(g.Phase)), fmt.Sprint(memory>>20), fmt.Sprint(g.DiskBytes>>20))
	return err
}
