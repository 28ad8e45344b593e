package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/faults/scenarios"
	"vertebra/bench/harness"
	"vertebra/cmd/vertebra/cli"
)

// capacitySettings holds the settings of bench capacity.
type capacitySettings struct {
	Compare  []string      `koanf:"compare"`
	Nodes    []int         `koanf:"nodes"`
	Shards   []int         `koanf:"shards"`
	Leases   []string      `koanf:"read-leases"`
	Workload []string      `koanf:"workload"`
	People   int           `koanf:"people"`
	National bool          `koanf:"national-density"`
	Years    int           `koanf:"years"`
	Import   bool          `koanf:"import"`
	Audit    bool          `koanf:"audit"`
	Clients  int           `koanf:"clients"`
	Share    float64       `koanf:"capacity-share"`
	Turns    int           `koanf:"turns"`
	Settle   time.Duration `koanf:"settle"`
	WarmUp   time.Duration `koanf:"warm-up"`
	Measure  time.Duration `koanf:"measure"`
	Binary   string        `koanf:"binary"`
	Across   bool          `koanf:"across-centres"`
	Alone    bool          `koanf:"alone"`
	JSON     string        `koanf:"json"`
}

func (p *benchProgram) benchCapacityCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "capacity",
		Short: "Measure how CPU per operation and the idle cost grow with nodes and shards",
		Long: `Measure how CPU per operation and the idle cost grow with nodes and shards.

The command compares local clusters with a baseline, which has the lowest numbers in --nodes and
--shards. Every cluster has three replicas in three data centres. There are two comparisons:

  shards  a cluster with each higher number of shards, once for each value of --read-leases
  nodes   a cluster with each higher number of nodes, against baseline clusters that together have
          as many; both sides have the same shards, patients and clients for each node, and use
          the first value of --read-leases

If there is no higher number, the baseline is compared with a copy of itself, which shows the noise.

Both sides are loaded and then measured while idle. For each --workload, a closed loop measures
their capacity. They then take turns in an open loop, in which each node of both sides receives
--capacity-share of the lower capacity per node.

The results are medians. CPU per operation covers all nodes, without their idle cost. The default
run needs an idle machine for seven minutes. This measures only the idle cost per node and shard:

  vertebra bench capacity --compare shards --read-leases true --workload=

For a large population, add --import, and set VERTEBRA_MEMORY to each node's share of the memory.
The nodes of both sides run at the same time. If their idle cost fills much of the machine, add
--alone. The larger cluster then runs first, and its capacity sets the rate of both sides.

Exit status: 0 success, 1 error, 2 invalid usage.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.StringSlice("compare", []string{"shards", "nodes"}, "comparisons to run: shards, nodes or both")
	flags.IntSlice("nodes", []int{3, 12}, "numbers of nodes")
	flags.IntSlice("shards", []int{6, 96}, "numbers of data shards")
	flags.StringSlice("read-leases", []string{"true", "false"}, "values of the nodes' --read-leases: true or false")
	flags.StringSlice("workload", []string{"reads", "trace-exact", "compare-and-set"}, "workloads to run")
	flags.Int("people", 500, "number of patients on each side")
	flags.Int("years", 0, cli.YearsUsage)
	flags.Bool("national-density", false, cli.NationalDensityUsage)
	flags.Bool("import", false, "import the patients instead of loading them, which is faster for many")
	flags.Bool("audit", false, "keep the nodes' audit log on")
	flags.Int("clients", 48, "number of concurrent clients on each side, up to 1024; rounded up to a multiple of its nodes")
	flags.Float64("capacity-share", 0.5, "share of the measured capacity to offer")
	flags.Int("turns", 3, "number of measurements of each side, at least 3")
	flags.Duration("settle", 30*time.Minute, "longest wait for the duplicate checks after a load, or for the search index after an import")
	flags.Duration("warm-up", time.Second, "how long to run before each measurement")
	flags.Duration("measure", 3*time.Second, "length of each measurement")
	flags.String("binary", "", "vertebra binary to run (default this one)")
	flags.Bool("across-centres", false, "add one-way delays of 10, 20 and 35 ms between the data centres")
	flags.Bool("alone", false, "run one side at a time")
	flags.String("json", "", "write the results to this file")
	cmd.RunE = cli.WithSettings(p.Program, (*capacitySettings).capacity, p.runCapacity)
	return cmd
}

func (p *benchProgram) runCapacity(ctx context.Context, s capacitySettings, c harness.Capacity) error {
	c.Plan.OnProgress = func(line string) { fmt.Fprintf(p.Stderr, "  %s\n", line) }
	results, err := c.Measure(ctx)
	if len(results) == 0 {
		return err
	}
	if s.JSON != "" {
		err = errors.Join(err, p.WriteOutput(s.JSON, asJSON(results)))
	}
	return errors.Join(err, harness.WriteCapacity(p.Stdout, results))
}

// capacity validates the settings and converts them to a benchmark plan.
func (s *capacitySettings) capacity() (harness.Capacity, error) {
	var f cli.SettingErrors
	between := func(name string, low, high int, values ...int) {
		valid := len(values) > 0 && slices.Min(values) >= low && slices.Max(values) <= high
		f.Check(valid, name, "must be between %d and %d", low, high)
	}
	among := func(name string, values []string, known ...string) {
		unknown := func(value string) bool { return !slices.Contains(known, value) }
		f.Check(len(values) > 0 && !slices.ContainsFunc(values, unknown), name, "must list one or more of %q", known)
	}
	among("compare", s.Compare, "shards", "nodes")
	among("read-leases", s.Leases, "true", "false")
	between("nodes", 3, cli.MaxBootstrapNodes, s.Nodes...)
	between("shards", 1, maxMeasuredShards, s.Shards...)
	between("people", 16, cli.MaxPatients, s.People)
	cli.CheckYears(&f, s.Years)
	between("clients", 1, 1024, s.Clients)
	between("turns", 3, 60, s.Turns)
	f.Check(s.Share > 0 && s.Share <= 1, "capacity-share", "%v must be above 0 and at most 1", s.Share)
	f.Check(s.Settle >= 0, "settle", "%v is negative", s.Settle)
	f.Check(s.WarmUp >= 0, "warm-up", "%v is negative", s.WarmUp)
	f.Check(s.Measure > 0, "measure", "%v is not positive", s.Measure)
	c := harness.Capacity{Mixes: demographicMixes(s.Workload, &f), Turns: s.Turns, Share: s.Share, Alone: s.Alone}
	config, err := labConfig(s.Binary)
	f.Check(err == nil, "binary", "%v", err)
	if len(f) > 0 {
		return c, errors.Join(f...)
	}
	config.Centres, config.NoAudit = 3, !s.Audit
	c.Comparisons = s.comparisons()
	c.Plan = harness.Plan{
		Lab: config, WarmUp: s.WarmUp, Measure: s.Measure, Settle: s.Settle, Import: s.Import,
		Load: bench.LoadSettings{
			Protocol: bench.HTTP, Clients: s.Clients, People: s.People, Seed: config.Seed, Uniform: true,
			NationalDensity: s.National, Years: s.Years, Nonce: uint64(time.Now().UnixNano()),
		},
	}
	if s.Across {
		c.Plan.Links = scenarios.ThreeCentres()
	}
	return c, nil
}

// comparisons returns the comparisons that valid settings select.
func (s *capacitySettings) comparisons() (all []harness.Comparison) {
	ascending := func(values []int) []int { return slices.Compact(slices.Sorted(slices.Values(values))) }
	nodes, shards := ascending(s.Nodes), ascending(s.Shards)
	if slices.Contains(s.Compare, "shards") {
		for _, many := range shards[1:] {
			for _, leases := range s.Leases {
				all = append(all, harness.CompareShards(nodes[0], shards[0], many, leases))
			}
		}
	}
	if slices.Contains(s.Compare, "nodes") {
		for _, large := range nodes[1:] {
			all = append(all, harness.CompareNodes(nodes[0], large, shards[0], maxMeasuredShards, s.Leases[0]))
		}
	}
	if len(all) == 0 {
		all = append(all, harness.CompareShards(nodes[0], shards[0], shards[0], s.Leases[0]))
	}
	return all
}
