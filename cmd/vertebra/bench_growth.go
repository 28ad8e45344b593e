package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/harness"
)

// growthSettings holds the settings of bench growth.
type growthSettings struct {
	People   []int         `koanf:"people"`
	Asked    int           `koanf:"asked"`
	Workload []string      `koanf:"workload"`
	Clients  int           `koanf:"clients"`
	WarmUp   time.Duration `koanf:"warm-up"`
	Measure  time.Duration `koanf:"measure"`
	Nodes    int           `koanf:"nodes"`
	Shards   int           `koanf:"shards"`
	Seed     uint64        `koanf:"seed"`
	Binary   string        `koanf:"binary"`
	JSON     string        `koanf:"json"`
}

func (p *program) benchGrowthCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "growth",
		Short: "Measure what reads and traces cost as the people that are held grow in number",
		Long: `Measure what reads and traces cost as the people that are held grow in number.

A cluster of 'vertebra serve' processes is started on loopback and filled up to each of
--people in turn. When it has come to rest, every --workload is asked for --measure by
--clients that ask as soon as they are answered, after --warm-up, which is to be long enough
to warm the cache. CPU is that of all nodes, an operation.

Exit status: 0 measured, 1 stopped, 2 wrong use.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.IntSlice("people", []int{10_000, 100_000, 1_000_000}, "sizes, rising")
	flags.Int("asked", 0, "how many of them are asked for at each size, so that the cache stays as warm; 0 is all")
	flags.StringSlice("workload", []string{"reads", "trace-exact", "trace-year", "trace-sound", "trace-typo", "trace-wildcard"}, "what is asked at each size")
	flags.Int("clients", 4, "clients that ask at the same time, 1024 at most")
	flags.Duration("warm-up", 5*time.Second, "what passes before anything is counted")
	flags.Duration("measure", 10*time.Second, "how long each workload is counted")
	flags.Int("nodes", 1, "nodes of the cluster")
	flags.Int("shards", 2, "data shards of the cluster")
	flags.Uint64("seed", 1, "what people and operations are drawn from")
	flags.String("binary", "", "the vertebra that is run; empty is this one")
	flags.String("json", "", "file for what was seen")
	cmd.RunE = configured(p, (*growthSettings).growth, p.runGrowth)
	return cmd
}

func (p *program) runGrowth(ctx context.Context, s growthSettings, growth harness.Growth) error {
	growth.Plan.Said = func(line string) { fmt.Fprintf(p.stderr, "  %s\n", line) }
	if err := harness.WriteGrownHead(p.stdout); err != nil {
		return err
	}
	all, err := harness.Grow(ctx, growth, func(g harness.Grown) error { return harness.WriteGrown(p.stdout, g) })
	if s.JSON == "" || len(all) == 0 {
		return err
	}
	return errors.Join(err, p.writeTo(s.JSON, asJSON(all)))
}

// growth validates the settings and converts them to a benchmark plan.
func (s *growthSettings) growth() (g harness.Growth, err error) {
	var f faults
	f.check(len(s.People) > 0 && slices.IsSorted(s.People) && s.People[0] >= 16 && s.People[len(s.People)-1] <= maxPatients, "people",
		"%v are not sizes from 16 to %d, rising", s.People, maxPatients)
	f.check(s.Asked == 0 || s.Asked >= 16, "asked", "%d is neither 0 nor 16 at least", s.Asked)
	f.check(s.Clients >= 1 && s.Clients <= 1024, "clients", "%d is not between 1 and 1024", s.Clients)
	f.check(s.WarmUp >= 0, "warm-up", "%v is below 0", s.WarmUp)
	f.check(s.Measure > 0, "measure", "%v is not above 0", s.Measure)
	f.check(s.Nodes >= 1 && s.Nodes <= maxNodes, "nodes", "%d is not between 1 and %d", s.Nodes, maxNodes)
	f.check(s.Shards >= 1 && s.Shards <= maxMeasuredShards, "shards", "%d is not between 1 and %d", s.Shards, maxMeasuredShards)
	for _, name := range s.Workload {
		mix, err := bench.MixOf(name)
		f.check(err == nil && !mix.NeedsRecords() && !mix.NeedsMailbox(), "workload", "%q is not one of people alone", name)
		g.Mixes = append(g.Mixes, mix)
	}
	config, err := labConfig(s.Binary)
	f.check(err == nil, "binary", "%v", err)
	config.Nodes, config.Shards, config.Replicas, config.Seed = s.Nodes, s.Shards, min(config.Replicas, s.Nodes), s.Seed
	g.People, g.Asked = s.People, s.Asked
	g.Plan = harness.Plan{
		Lab: config, WarmUp: s.WarmUp, Measure: s.Measure, Environment: runEnvironment(),
		Crowd: bench.CrowdSettings{Protocol: bench.HTTP, Clients: s.Clients, Seed: s.Seed, Uniform: true, Nonce: uint64(time.Now().UnixNano())},
	}
	return g, errors.Join(f...)
}
