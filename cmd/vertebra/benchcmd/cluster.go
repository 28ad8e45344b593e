package benchcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	faultlab "vertebra/bench/faults"
	"vertebra/cmd/vertebra/cli"
)

// scenario describes a bench subcommand that starts its own cluster. See [program.scenarios] for the list.
type scenario struct {
	name, short string
	// long is appended to short in the help text. If set, whole replaces both.
	long, whole string
	// nodes and voters are the minimum values of --nodes and --replicas.
	nodes, voters int
	// defaults overrides the defaults of the common cluster flags.
	defaults map[string]string
	// numbers declares integer flags with their bounds. flags adds any other flags, and check validates them.
	numbers []numberFlag
	flags   func(f *pflag.FlagSet)
	check   func(s *scenarioSettings, f *cli.SettingErrors)
	run     func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error)
	// If set, file returns the base name of the report in --out. The default is the command's name.
	file func(s scenarioSettings) string
	// section is the part of the help that lists the command.
	section helpSection
}

type numberFlag struct {
	name             string
	value, low, high int
	usage            string
}

// labSettings configures a cluster of local processes.
type labSettings struct {
	Nodes  int    `koanf:"nodes"`
	Shards int    `koanf:"shards"`
	Voters int    `koanf:"replicas"`
	Seed   uint64 `koanf:"seed"`
	Binary string `koanf:"binary"`
	Out    string `koanf:"out"`
}

// scenarioSettings is the union of all scenarios' settings. Each scenario defines flags for a subset.
type scenarioSettings struct {
	labSettings   `koanf:",squash"`
	OldBinary     string        `koanf:"old-binary"`
	File          string        `koanf:"file"`
	Mix           string        `koanf:"mix"`
	Across        bool          `koanf:"across-centres"`
	Beside        []string      `koanf:"beside"`
	How           string        `koanf:"how"`
	People        int           `koanf:"people"`
	Years         int           `koanf:"years"`
	Sample        int           `koanf:"sample"`
	Runs          int           `koanf:"runs"`
	Times         int           `koanf:"times"`
	Clients       int           `koanf:"clients"`
	Writes        int           `koanf:"writes"`
	Changes       int           `koanf:"changes"`
	Personal      int           `koanf:"personal"`
	Organisations int           `koanf:"organisations"`
	Rate          int           `koanf:"rate"`
	Webhooks      int           `koanf:"webhooks"`
	Pharmacies    int           `koanf:"pharmacies"`
	Tills         int           `koanf:"tills"`
	Lines         int           `koanf:"lines"`
	MiB           int64         `koanf:"mib"`
	Chunk         int64         `koanf:"chunk-mib"`
	Refusing      float64       `koanf:"refusing"`
	MinLoad       float64       `koanf:"min-load"`
	Faults        bool          `koanf:"faults"`
	Kill          bool          `koanf:"kill"`
	Single        bool          `koanf:"single"`
	Settle        time.Duration `koanf:"settle"`
	Leases        bool          `koanf:"read-leases"`
	For           time.Duration `koanf:"for"`
	Think         time.Duration `koanf:"think"`
	Steady        time.Duration `koanf:"steady"`
	Patience      time.Duration `koanf:"patience"`
	Each          time.Duration `koanf:"each"`
	Cut           time.Duration `koanf:"cut"`
	Away          time.Duration `koanf:"away"`
	Share         float64       `koanf:"capacity-share"`
	CopyRates     []int         `koanf:"copy-rate"`
	BulkShares    []float64     `koanf:"bulk-share"`
}

// scenarioCommand returns the command that runs a scenario.
func (p *benchProgram) scenarioCommand(one scenario) *cobra.Command {
	cmd := &cobra.Command{Use: one.name, Short: one.short, Long: cmp.Or(one.whole, one.short+".\n\n"+one.long), Args: cobra.NoArgs}
	flags := cmd.Flags()
	flags.Int("nodes", 3, "number of nodes")
	flags.Int("shards", 4, "number of data shards")
	flags.Int("replicas", 3, "voters per shard, limited to the number of nodes")
	flags.Uint64("seed", 1, "random seed for faults and operations")
	flags.String("binary", "", "vertebra binary to run (default this one)")
	flags.String("out", "", "directory for the report and the histories of failed runs")
	for _, n := range one.numbers {
		flags.Int(n.name, n.value, n.usage)
	}
	if one.flags != nil {
		one.flags(flags)
	}
	replaceDefaults(cmd, one.defaults)
	describe := func(s *scenarioSettings) (faultlab.Config, error) {
		var f cli.SettingErrors
		f.Check(s.Nodes >= one.nodes && s.Nodes <= cli.MaxNodes, "nodes", "%d is not between %d and %d", s.Nodes, one.nodes, cli.MaxNodes)
		f.Check(s.Shards >= 1 && s.Shards <= maxMeasuredShards, "shards", "%d is not between 1 and %d", s.Shards, maxMeasuredShards)
		f.Check(s.Voters >= one.voters && s.Voters <= cli.MaxNodes, "replicas", "%d is not between %d and %d", s.Voters, one.voters, cli.MaxNodes)
		for _, n := range one.numbers {
			value, err := strconv.Atoi(flags.Lookup(n.name).Value.String())
			f.Check(err == nil && value >= n.low && value <= n.high, n.name, "%d is not between %d and %d", value, n.low, n.high)
		}
		if one.check != nil {
			one.check(s, &f)
		}
		config, err := labConfig(s.Binary)
		f.Check(err == nil, "binary", "%v", err)
		config.Nodes, config.Shards, config.Replicas, config.Seed, config.Out = s.Nodes, s.Shards, min(s.Voters, s.Nodes), s.Seed, s.Out
		return config, errors.Join(f...)
	}
	cmd.RunE = cli.WithSettings(p.Program, describe, func(ctx context.Context, s scenarioSettings, config faultlab.Config) error {
		config.Progress = func(line string) { fmt.Fprintf(p.Stderr, "  %s\n", line) }
		seen, err := one.run(ctx, s, config)
		if errors.Is(err, faultlab.ErrMix) {
			return &cli.StatusError{Status: cli.ExitUsage, Err: &cli.SettingError{Name: "mix", Reason: err.Error()}}
		}
		if seen == nil || reflect.ValueOf(seen).IsZero() { // the run failed before it had any results
			return err
		}
		file := one.name
		if one.file != nil {
			file = one.file(s)
		}
		// Report partial results even if the run failed.
		if err := errors.Join(err, seen.WriteText(p.Stdout), p.saveReport(s.Out, file, seen)); err != nil {
			return err
		}
		if wrong := seen.Wrong(); wrong != "" {
			return &cli.StatusError{Status: cli.ExitFindings, Err: errors.New(wrong)}
		}
		return nil
	})
	return cmd
}

// maxMeasuredShards is the upper limit of --shards in benchmarks.
const maxMeasuredShards = 256

// labConfig returns the default configuration for running binary, or the current executable if binary is empty.
func labConfig(binary string) (faultlab.Config, error) {
	if binary == "" {
		own, err := os.Executable()
		return faultlab.Default(own), err
	}
	path, err := filepath.Abs(binary)
	if err == nil {
		_, err = os.Stat(path)
	}
	return faultlab.Default(path), err
}

// saveReport writes a report to name.json in the directory out. It does nothing if out is empty.
func (p *benchProgram) saveReport(out, name string, seen any) error {
	if out == "" {
		return nil
	}
	if err := os.MkdirAll(out, 0o700); err != nil {
		return err
	}
	return p.WriteOutput(filepath.Join(out, name+".json"), asJSON(seen))
}

// asJSON returns a function that writes a value as indented JSON.
func asJSON(seen any) func(io.Writer) error {
	return func(w io.Writer) error {
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "  ")
		return encoder.Encode(seen)
	}
}

// replaceDefaults overrides the defaults of shared flags for one command.
func replaceDefaults(cmd *cobra.Command, defaults map[string]string) {
	for name, value := range defaults {
		flag := cmd.Flags().Lookup(name)
		flag.DefValue = value
		_ = flag.Value.Set(value) // an invalid default fails every test of the command
	}
}
