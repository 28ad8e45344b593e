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

// capacitySettings holds the settings of bench capacity.
type capacitySettings struct {
	Nodes    []int         `koanf:"nodes"`
	Shards   []int         `koanf:"shards"`
	Workload []string      `koanf:"workload"`
	People   int           `koanf:"people"`
	Clients  int           `koanf:"clients"`
	WarmUp   time.Duration `koanf:"warm-up"`
	Measure  time.Duration `koanf:"measure"`
	Binary   string        `koanf:"binary"`
}

func (p *benchProgram) benchCapacityCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "capacity",
		Short: "Measure how CPU per operation and the idle cost grow with nodes and shards",
		Long: `Measure how CPU per operation and the idle cost grow with nodes and shards.

For each combination of --nodes and --shards, the command starts a local cluster with three
replicas in three data centres, and measures it while it is empty and idle. With the first number
of shards, it then loads --people patients and runs each --workload. The clients are spread over
all nodes, and each sends its next request as soon as it receives a response.

The results are printed as Markdown tables. CPU per operation covers all nodes, and includes their
idle cost. The default run takes three to four minutes, and needs an otherwise idle machine.

Exit status: 0 success, 1 error, 2 invalid usage.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.IntSlice("nodes", []int{3, 6, 12}, "numbers of nodes")
	flags.IntSlice("shards", []int{12, 256}, "numbers of data shards; the workloads run with the first")
	flags.StringSlice("workload", []string{"reads", "trace-exact", "compare-and-set"}, "workloads to run")
	flags.Int("people", 500, "number of patients")
	flags.Int("clients", 48, "number of concurrent clients, up to 1024")
	flags.Duration("warm-up", time.Second, "how long to run each workload before measuring")
	flags.Duration("measure", 4*time.Second, "length of each measurement")
	flags.String("binary", "", "vertebra binary to run (default this one)")
	cmd.RunE = cli.WithSettings(p.Program, (*capacitySettings).capacity, p.runCapacity)
	return cmd
}

func (p *benchProgram) runCapacity(ctx context.Context, _ capacitySettings, c harness.Capacity) error {
	c.Plan.OnProgress = func(line string) { fmt.Fprintf(p.Stderr, "  %s\n", line) }
	results, err := c.Measure(ctx)
	if len(results) == 0 {
		return err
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
	between("nodes", 3, cli.MaxBootstrapNodes, s.Nodes...)
	between("shards", 1, maxMeasuredShards, s.Shards...)
	between("people", 16, cli.MaxPatients, s.People)
	between("clients", 1, 1024, s.Clients)
	f.Check(s.WarmUp >= 0, "warm-up", "%v is negative", s.WarmUp)
	f.Check(s.Measure > 0, "measure", "%v is not positive", s.Measure)
	c := harness.Capacity{Nodes: s.Nodes, Shards: s.Shards, Mixes: demographicMixes(s.Workload, &f)}
	config, err := labConfig(s.Binary)
	f.Check(err == nil, "binary", "%v", err)
	config.Centres = 3
	c.Plan = harness.Plan{Lab: config, WarmUp: s.WarmUp, Measure: s.Measure, Load: bench.LoadSettings{
		Protocol: bench.HTTP, Clients: s.Clients, People: s.People, Seed: config.Seed, Uniform: true,
		Nonce: uint64(time.Now().UnixNano()),
	}}
	return c, errors.Join(f...)
}
