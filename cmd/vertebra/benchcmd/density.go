package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/harness"
	"vertebra/cmd/vertebra/cli"
)

// densitySettings holds the settings of bench density.
type densitySettings struct {
	People      int           `koanf:"people"`
	Dense       string        `koanf:"dense"`
	Control     string        `koanf:"control"`
	Placeholder bool          `koanf:"placeholder"`
	Duplicates  int           `koanf:"duplicates"`
	Share       float64       `koanf:"capacity-share"`
	Measure     time.Duration `koanf:"measure"`
	Settle      time.Duration `koanf:"settle"`
	Turns       int           `koanf:"turns"`
	Shards      int           `koanf:"shards"`
	Seed        uint64        `koanf:"seed"`
	Binary      string        `koanf:"binary"`
	JSON        string        `koanf:"json"`
}

// maxDensityPeople limits --people, because the benchmark keeps its populations in memory.
const maxDensityPeople = 1_000_000

func (p *benchProgram) benchDensityCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "density",
		Short: "Compare a population at national density with one whose birth dates are spread out",
		Long: `Compare a population at national density with one whose birth dates are spread out.

For each population, the command starts one local node, loads the patients and some duplicates,
and waits for the duplicate checks. It then compares the CPU time of searches in alternating
turns. Reads arrive at a fixed rate during the load, the checks and a burst of expensive searches,
and on the idle node. The results are printed as a Markdown table.

The files of --dense and --control have the format of 'vertebra generate'.

Exit status: 0 success, 1 error, 2 invalid usage, 3 failed requests or missed duplicates.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.Int("people", 100_000, "number of patients to generate")
	flags.String("dense", "", "NDJSON file to use instead of generated patients")
	flags.String("control", "", "NDJSON file of the control (default the same patients with birth dates spread out)")
	flags.Bool("placeholder", false, "add a third population, in which every birth date is 1900-01-01")
	flags.Int("duplicates", 100, "number of duplicates to add to each population")
	flags.Float64("capacity-share", 0.1, "read rate, as a share of the control's measured capacity")
	flags.Duration("measure", 8*time.Second, "longest period of reads; a turn of searches takes an eighth of it")
	flags.Duration("settle", 30*time.Minute, "longest wait for each population's duplicate checks")
	flags.Int("turns", 5, "turns of each kind of search; the result is the median")
	flags.Int("shards", 6, "number of data shards")
	flags.Uint64("seed", 1, "random seed for patients and operations")
	flags.String("binary", "", "vertebra binary to run (default this one)")
	flags.String("json", "", "write the results to this file")
	cmd.RunE = cli.WithSettings(p.Program, (*densitySettings).density, p.runDensity)
	return cmd
}

func (p *benchProgram) runDensity(ctx context.Context, s densitySettings, d harness.Density) error {
	d.Plan.OnProgress = func(line string) { fmt.Fprintf(p.Stderr, "  %s\n", line) }
	results, err := d.Measure(ctx)
	if len(results) == 0 {
		return err
	}
	err = errors.Join(err, results.WriteMarkdown(p.Stdout))
	if s.JSON != "" {
		err = errors.Join(err, p.WriteOutput(s.JSON, asJSON(results)))
	}
	if findings := results.Err(); err == nil && findings != nil {
		return &cli.StatusError{Status: cli.ExitFindings, Err: findings}
	}
	return err
}

// density validates the settings, and reads or generates the populations.
func (s *densitySettings) density() (harness.Density, error) {
	var f cli.SettingErrors
	between := func(name string, value, low, high int) {
		f.Check(value >= low && value <= high, name, "%d is not between %d and %d", value, low, high)
	}
	between("people", s.People, harness.MinDensityPeople, maxDensityPeople)
	between("duplicates", s.Duplicates, 0, 10_000)
	between("turns", s.Turns, 1, 60)
	between("shards", s.Shards, 1, maxMeasuredShards)
	f.Check(s.Share > 0 && s.Share <= 1, "capacity-share", "%v must be above 0 and at most 1", s.Share)
	f.Check(s.Measure > 0, "measure", "%v is not positive", s.Measure)
	f.Check(s.Settle > 0, "settle", "%v is not positive", s.Settle)
	config, err := labConfig(s.Binary)
	f.Check(err == nil, "binary", "%v", err)
	dense, err := readPopulation(s.Dense)
	f.Check(err == nil, "dense", "%v", err)
	control, err := readPopulation(s.Control)
	f.Check(err == nil, "control", "%v", err)
	if len(f) > 0 {
		return harness.Density{}, errors.Join(f...)
	}
	if dense == nil {
		dense = harness.NationalPopulation(s.Seed, s.People)
	}
	if control == nil {
		control = dense.Spread(s.Seed)
	}
	populations := []harness.NamedPopulation{{Name: "control", People: control}, {Name: "dense", People: dense}}
	if s.Placeholder {
		populations = append(populations, harness.NamedPopulation{Name: "placeholder", People: dense.WithPlaceholder()})
	}
	config.Shards = s.Shards
	load := bench.LoadSettings{Protocol: bench.HTTP, Seed: s.Seed, Uniform: true}
	return harness.Density{
		Plan:        harness.Plan{Lab: config, Load: load, Measure: s.Measure, Settle: s.Settle},
		Populations: populations, Duplicates: s.Duplicates, ReadShare: s.Share, Turns: s.Turns, Turn: s.Measure / 8,
	}, nil
}

// readPopulation reads a file of patients. It returns nil if path is empty.
func readPopulation(path string) (harness.Population, error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close() // read only
	all, err := harness.ReadPopulation(file)
	if err == nil && len(all) < harness.MinDensityPeople {
		err = fmt.Errorf("the file has %d patients, but needs at least %d", len(all), harness.MinDensityPeople)
	}
	return all, err
}
