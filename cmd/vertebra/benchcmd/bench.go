package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"vertebra/bench"
	"vertebra/cmd/vertebra/cli"
)

// benchSettings holds the settings of the bench command.
type benchSettings struct {
	HTTP     string   `koanf:"http"`
	GRPC     string   `koanf:"grpc"`
	Admin    string   `koanf:"admin"`
	Token    string   `koanf:"token"`
	Patients int      `koanf:"patients"`
	Seed     uint64   `koanf:"seed"`
	National bool     `koanf:"national-density"`
	Clients  int      `koanf:"clients"`
	Seconds  int      `koanf:"seconds"`
	WarmUp   int      `koanf:"warm-up"`
	Workload []string `koanf:"workload"`
	Fresh    int      `koanf:"fresh"`
	JSON     string   `koanf:"json"`
}

// benchProgram builds and runs the subcommands of bench.
type benchProgram struct{ *cli.Program }

// Command returns the bench command.
func Command(base *cli.Program) *cobra.Command {
	p := &benchProgram{base}
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure a cluster's speed, and check its behaviour under faults",
		Long: `Measure a cluster's speed, and check its behaviour under faults.

Start with 'vertebra bench run'. It starts a local cluster or uses yours, runs a workload, checks
every response, and reports whether the run passed.

Without a subcommand, bench measures patient reads and searches (traces) on one running node.
The node must hold the synthetic patients given by --patients and --seed, from 'vertebra dev' or
from 'vertebra generate' and 'vertebra load'. Each client sends its next request as soon as it
receives a response. The CPU column is the node's CPU time per operation.

--fresh N renames N patients, checks that every kind of trace finds each one immediately, and
restores the names. It runs after the workloads, or alone with --workload none.

Exit status: 0 success, 1 error, 2 invalid usage, 3 incorrect responses.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	addTargetFlags(flags, 5, 1)
	flags.String("token", "", "bearer token; prefer VERTEBRA_TOKEN, which does not appear in process lists")
	flags.StringSlice("workload", nil, "workloads to run, or none (default all)")
	flags.Bool("national-density", false, cli.NationalDensityUsage)
	flags.Int("fresh", 0, "number of patients to rename and then trace immediately")
	cmd.RunE = cli.WithSettings(p.Program, (*benchSettings).validate, p.runBench)
	scenarios := map[helpSection][]*cobra.Command{}
	for _, one := range p.scenarios() {
		scenarios[one.section] = append(scenarios[one.section], p.scenarioCommand(one))
	}
	cli.AddSection(cmd, "Run a workload", p.benchRunCommand())
	cli.AddSection(cmd, "Prepare a deployed cluster, and read results", p.benchPrepareCommand(), p.benchReportCommand())
	cli.AddSection(cmd, "Compare builds", p.benchCompareCommand(), p.benchGateCommand())
	cli.AddSection(cmd, "Measure scaling, distance and recovery",
		append(scenarios[clusterMeasurements], p.benchGrowthCommand(), p.benchCapacityCommand(), p.benchDensityCommand())...)
	cli.AddSection(cmd, "Measure one service", append(scenarios[serviceMeasurements],
		p.benchPrescriptionsCommand(), p.benchRecordsCommand(), p.benchMatchingCommand(), p.benchRecallCommand())...)
	cli.AddSection(cmd, "Check correctness under faults", scenarios[correctnessChecks]...)
	cmd.AddCommand(p.benchReadersCommand(), p.benchControlCommand())
	return cmd
}

// helpSection is the part of the help that lists a scenario.
type helpSection int

const (
	correctnessChecks helpSection = iota
	clusterMeasurements
	serviceMeasurements
)

// addTargetFlags adds the flags shared by bench and bench records.
func addTargetFlags(flags *pflag.FlagSet, seconds, warmUp int) {
	flags.String("http", "127.0.0.1:8080", "FHIR address of the node")
	flags.String("grpc", "127.0.0.1:9090", "gRPC address of the node")
	flags.String("admin", "127.0.0.1:7070", "admin address of the node; if empty, CPU time is not measured")
	flags.Int("patients", 1000, "number of synthetic patients that the node holds")
	flags.Uint64("seed", 1, "random seed for the patients and requests")
	flags.Int("clients", 4, "number of concurrent clients, up to 1024")
	flags.Int("seconds", seconds, "seconds to measure each workload")
	flags.Int("warm-up", warmUp, "seconds that each workload runs before it is measured")
	flags.String("json", "", "write the report to this file")
}

// noWorkload is the --workload value that selects no workload.
const noWorkload = "none"

// validate returns the selected workloads, or an error that lists every invalid setting.
func (s *benchSettings) validate() ([]bench.Workload, error) {
	var f cli.SettingErrors
	for _, a := range []cli.NamedAddress{{Name: "http", Value: s.HTTP}, {Name: "grpc", Value: s.GRPC}, {Name: "admin", Value: s.Admin}} {
		if a.Name != "admin" || a.Value != "" {
			f.CheckLoopback(a)
		}
	}
	f.Check(s.Patients >= 1 && s.Patients <= cli.MaxPatients, "patients", "%d is not between 1 and %d", s.Patients, cli.MaxPatients)
	f.Check(s.Clients >= 1 && s.Clients <= 1024, "clients", "%d is not between 1 and 1024", s.Clients)
	f.Check(s.Seconds >= 1 && s.Seconds <= 86400, "seconds", "%d is not between 1 and 86400", s.Seconds)
	f.Check(s.WarmUp >= 0 && s.WarmUp <= 3600, "warm-up", "%d is not between 0 and 3600", s.WarmUp)
	f.Check(s.Fresh >= 0 && s.Fresh <= s.Patients, "fresh", "%d is not between 0 and the number of people", s.Fresh)
	if len(s.Workload) == 1 && s.Workload[0] == noWorkload {
		return nil, errors.Join(f...)
	}
	workloads, err := bench.Select(s.Workload)
	f.Check(err == nil, "workload", "%v", err)
	return workloads, errors.Join(f...)
}

// runBench checks that the node holds the expected patients and then measures it.
func (p *benchProgram) runBench(ctx context.Context, s benchSettings, workloads []bench.Workload) error {
	err := bench.Check(ctx, s.target(), s.runSettings(time.Now()))
	if errors.Is(err, bench.ErrPatientsNotLoaded) {
		return fmt.Errorf("%s: %w: --patients and --seed must match the loaded data, and so must --national-density", s.HTTP, err)
	}
	if err != nil {
		return err
	}
	return p.measure(ctx, workloads, s)
}

func (s benchSettings) target() bench.Target {
	return bench.Target{HTTP: s.HTTP, GRPC: s.GRPC, Admin: s.Admin, Token: s.Token}
}

func (s benchSettings) runSettings(started time.Time) bench.Settings {
	return bench.Settings{
		Patients: s.Patients, Seed: s.Seed, Clients: s.Clients, Nonce: uint64(started.UnixNano()), NationalDensity: s.National,
		WarmUp: time.Duration(s.WarmUp) * time.Second, Measure: time.Duration(s.Seconds) * time.Second,
	}
}

// measure runs the workloads in sequence, prints each result, and writes the JSON report if one was requested. It
// returns an error if any response was incorrect.
func (p *benchProgram) measure(ctx context.Context, workloads []bench.Workload, s benchSettings) error {
	started := time.Now()
	report := bench.Report{Environment: runEnvironment(), Settings: s.runSettings(started)}
	if err := p.measureAll(ctx, s.target(), workloads, s.Fresh, &report); err != nil {
		return err
	}
	if s.JSON != "" {
		if err := p.WriteOutput(s.JSON, report.WriteJSON); err != nil {
			return err
		}
	}
	if n := report.Wrong(); n > 0 {
		return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%d operations failed or returned an incorrect response", n)}
	}
	return nil
}

func (p *benchProgram) measureAll(ctx context.Context, target bench.Target, workloads []bench.Workload, fresh int, report *bench.Report) error {
	if err := bench.WriteHead(p.Stdout); err != nil {
		return err
	}
	for _, w := range workloads {
		result, err := bench.Run(ctx, target, w, report.Settings)
		if err != nil {
			return fmt.Errorf("%s: %w", w.Name, err)
		}
		report.Results = append(report.Results, result)
		if err := bench.WriteRow(p.Stdout, result); err != nil {
			return err
		}
	}
	if fresh == 0 {
		return nil
	}
	results, err := bench.Fresh(ctx, target, report.Settings, fresh)
	if err != nil {
		return fmt.Errorf("fresh: %w", err)
	}
	report.Fresh = results
	// Print the results, then the number of patients that each kind of trace found.
	for _, r := range results {
		if err := bench.WriteRow(p.Stdout, r); err != nil {
			return err
		}
	}
	for _, r := range results[1:] {
		if _, err := fmt.Fprintf(p.Stdout, "%s: found at once %d of %d\n", r.Workload, r.Operations, r.Operations+r.Wrong()); err != nil {
			return err
		}
	}
	return nil
}
