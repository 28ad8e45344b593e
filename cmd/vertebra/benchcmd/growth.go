package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/harness"
	"vertebra/cmd/vertebra/cli"
)

// growthSettings holds the settings of bench growth.
type growthSettings struct {
	People   []int         `koanf:"people"`
	Asked    int           `koanf:"asked"`
	Workload []string      `koanf:"workload"`
	Clients  int           `koanf:"clients"`
	WarmUp   time.Duration `koanf:"warm-up"`
	Measure  time.Duration `koanf:"measure"`
	Settle   time.Duration `koanf:"settle"`
	Nodes    int           `koanf:"nodes"`
	Shards   int           `koanf:"shards"`
	Seed     uint64        `koanf:"seed"`
	National bool          `koanf:"national-density"`
	Years    int           `koanf:"years"`
	Binary   string        `koanf:"binary"`
	JSON     string        `koanf:"json"`
}

func (p *benchProgram) benchGrowthCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "growth",
		Short: "Measure how the cost of reads and traces grows with the number of patients",
		Long: `Measure how the cost of reads and traces grows with the number of patients.

The command starts a local cluster of 'vertebra serve' processes and loads it up to each size in
--people. Once the cluster is idle, each --workload runs for --warm-up, which should be long
enough to fill the cache, and then for --measure. Each client sends its next request as soon as
it receives a response. The CPU column is the CPU time of all nodes per operation.

Exit status: 0 success, 1 error, 2 invalid usage.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.IntSlice("people", []int{10_000, 100_000, 1_000_000}, "numbers of patients to measure at, in ascending order")
	flags.Int("asked", 0, "number of distinct patients to request, to keep the working set constant; 0 means all")
	flags.StringSlice("workload", []string{"reads", "trace-exact", "trace-year", "trace-sound", "trace-typo", "trace-wildcard"}, "workloads to run at each size")
	flags.Int("clients", 4, "number of concurrent clients, up to 1024")
	flags.Duration("warm-up", 5*time.Second, "how long to run before measuring")
	flags.Duration("measure", 10*time.Second, "how long to measure each workload")
	flags.Duration("settle", 5*time.Minute, "longest wait for the duplicate checks that follow a load of 5,000 patients or more")
	flags.Int("nodes", 1, "number of nodes")
	flags.Int("shards", 2, "number of data shards")
	flags.Int("years", 0, cli.YearsUsage)
	flags.Bool("national-density", false, cli.NationalDensityUsage)
	flags.Uint64("seed", 1, "random seed for patients and operations")
	flags.String("binary", "", "vertebra binary to run (default this one)")
	flags.String("json", "", "write the results to this file")
	cmd.RunE = cli.WithSettings(p.Program, (*growthSettings).growth, p.runGrowth)
	return cmd
}

func (p *benchProgram) runGrowth(ctx context.Context, s growthSettings, growth harness.Growth) error {
	growth.Plan.OnProgress = func(line string) { fmt.Fprintf(p.Stderr, "  %s\n", line) }
	if err := harness.WriteGrowthHeader(p.Stdout); err != nil {
		return err
	}
	all, err := harness.Grow(ctx, growth, func(g harness.GrowthResult) error { return harness.WriteGrowthRow(p.Stdout, g) })
	if s.JSON == "" || len(all) == 0 {
		return err
	}
	return errors.Join(err, p.WriteOutput(s.JSON, asJSON(all)))
}

// growth validates the settings and converts them to a benchmark plan.
func (s *growthSettings) growth() (g harness.Growth, err error) {
	var f cli.SettingErrors
	f.Check(len(s.People) > 0 && slices.IsSorted(s.People) && s.People[0] >= 16 && s.People[len(s.People)-1] <= cli.MaxPatients, "people",
		"%v must be ascending sizes from 16 to %d", s.People, cli.MaxPatients)
	f.Check(s.Asked == 0 || s.Asked >= 16, "asked", "%d must be 0 or at least 16", s.Asked)
	f.Check(s.Clients >= 1 && s.Clients <= 1024, "clients", "%d is not between 1 and 1024", s.Clients)
	f.Check(s.Settle >= 0, "settle", "%v is negative", s.Settle)
	f.Check(s.WarmUp >= 0, "warm-up", "%v is negative", s.WarmUp)
	f.Check(s.Measure > 0, "measure", "%v is not positive", s.Measure)
	f.Check(s.Nodes >= 1 && s.Nodes <= cli.MaxNodes, "nodes", "%d is not between 1 and %d", s.Nodes, cli.MaxNodes)
	f.Check(s.Shards >= 1 && s.Shards <= maxMeasuredShards, "shards", "%d is not between 1 and %d", s.Shards, maxMeasuredShards)
	cli.CheckYears(&f, s.Years)
	g.Mixes = demographicMixes(s.Workload, &f)
	config, err := labConfig(s.Binary)
	f.Check(err == nil, "binary", "%v", err)
	config.Nodes, config.Shards, config.Replicas, config.Seed = s.Nodes, s.Shards, min(config.Replicas, s.Nodes), s.Seed
	g.People, g.WorkingSet = s.People, s.Asked
	g.Plan = harness.Plan{
		Lab: config, WarmUp: s.WarmUp, Measure: s.Measure, Environment: runEnvironment(),
		Load: bench.LoadSettings{Protocol: bench.HTTP, Clients: s.Clients, Seed: s.Seed, Uniform: true, Nonce: uint64(time.Now().UnixNano())},
	}
	g.Plan.Load.NationalDensity, g.Plan.Load.Years, g.Plan.Settle = s.National, s.Years, s.Settle
	return g, errors.Join(f...)
}

// demographicMixes looks up workloads that need no data but patients, and adds an error to f for any other name.
func demographicMixes(names []string, f *cli.SettingErrors) (mixes []bench.Mix) {
	for _, name := range names {
		mix, err := bench.LookupMix(name)
		f.Check(err == nil && !mix.NeedsRecords() && !mix.NeedsMailbox(), "workload", "%q is not a demographics-only workload", name)
		mixes = append(mixes, mix)
	}
	return mixes
}
