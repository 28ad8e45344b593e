package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/matches"
	"vertebra/bench/meter"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/cli"
)

// matchingSettings holds the settings of bench matching.
type matchingSettings struct {
	HTTP          string        `koanf:"http"`
	GRPC          string        `koanf:"grpc"`
	Admin         string        `koanf:"admin"`
	Patients      int           `koanf:"patients"`
	Seed          uint64        `koanf:"seed"`
	National      bool          `koanf:"national-density"`
	Clients       int           `koanf:"clients"`
	Registrations int           `koanf:"registrations"`
	Rows          int           `koanf:"rows"`
	Absent        int           `koanf:"absent"`
	Settle        time.Duration `koanf:"settle"`
}

const defaultMatchingHTTP = "127.0.0.1:8080"

// maxTracedRows is the maximum number of rows in a batch trace file.
const maxTracedRows = 500_000

func (p *benchProgram) benchMatchingCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "matching",
		Short: "Measure the accuracy and speed of batch traces and death registrations on a running node",
		Long: `Measure the accuracy and speed of batch traces and death registrations on a running node.

The node must run 'vertebra serve --access gateway' and hold the patients given by --patients
and --seed. It receives two files of --rows rows, one with NHS numbers and one with misspelt
names, while a client reads patients. Then it receives --registrations deaths with typical
mistakes. A fifth of them are hard cases: twins, spouses, a parent and child with one name,
namesakes and swapped NHS numbers. The command loads these relatives itself. The deaths stay
recorded, so they can be measured only once on a node.

With --absent, it also loads 20,000 people at national density and traces groups of others
who have no record, to count how many receive a wrong NHS number.

The duplicate checks that follow a load use the node's processors too. Set --settle to wait
for them first.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a living person was marked dead.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.String("http", defaultMatchingHTTP, "FHIR address of the node")
	flags.String("grpc", "", "gRPC address of the node, for loading relatives; 127.0.0.1:9090 if --http has its default")
	flags.String("admin", "127.0.0.1:7070", "admin address of the node")
	flags.Int("patients", 1000, "number of synthetic patients that the node holds")
	flags.Bool("national-density", false, cli.NationalDensityUsage)
	flags.Uint64("seed", 1, "random seed for the patients and the injected mistakes")
	flags.Int("clients", 4, "number of concurrent registrars, up to 1024")
	flags.Int("registrations", 100, "number of deaths to register, up to a fifth of --patients")
	flags.Int("rows", 2000, "rows per batch trace file; 0 skips batch traces")
	flags.Int("absent", 0, "people per group in the traces that measure wrong matches; 0 skips them")
	flags.Duration("settle", 0, "longest wait for the duplicate checks after a load; 0 does not wait")
	cmd.RunE = cli.WithSettings(p.Program, (*matchingSettings).validate, p.runMatching)
	return cmd
}

func (s *matchingSettings) validate() (matches.Node, error) {
	var f cli.SettingErrors
	for _, a := range []cli.NamedAddress{{Name: "http", Value: s.HTTP}, {Name: "admin", Value: s.Admin}} {
		f.CheckLoopback(a)
	}
	if s.GRPC == "" && s.HTTP == defaultMatchingHTTP { // with a different --http, this port may belong to another node
		s.GRPC = "127.0.0.1:9090"
	}
	if s.GRPC != "" {
		f.CheckLoopback(cli.NamedAddress{Name: "grpc", Value: s.GRPC})
	}
	f.Check(s.Patients >= 1 && s.Patients <= cli.MaxPatients, "patients", "%d is not between 1 and %d", s.Patients, cli.MaxPatients)
	f.Check(s.Clients >= 1 && s.Clients <= 1024, "clients", "%d is not between 1 and 1024", s.Clients)
	f.Check(s.Registrations >= 0 && s.Registrations <= s.Patients/5, "registrations", "%d is not between 0 and a fifth of the people", s.Registrations)
	f.Check(s.Rows >= 0 && s.Rows <= maxTracedRows, "rows", "%d is not between 0 and %d", s.Rows, maxTracedRows)
	f.Check(s.Absent >= 0 && s.Absent <= maxTracedRows, "absent", "%d is not between 0 and %d", s.Absent, maxTracedRows)
	f.Check(s.Absent == 0 || s.GRPC != "", "absent", "needs --grpc")
	f.Check(s.Settle >= 0, "settle", "%v is negative", s.Settle)
	return matches.Node{HTTP: s.HTTP, GRPC: s.GRPC, Admin: s.Admin, Generator: people.New(s.Seed).WithNationalDensity(s.National),
		People: s.Patients, Nonce: uint64(time.Now().UnixNano())}, errors.Join(f...)
}

func (p *benchProgram) runMatching(ctx context.Context, s matchingSettings, node matches.Node) error {
	err := bench.Check(ctx, bench.Target{HTTP: s.HTTP}.BehindGateway(), bench.Settings{Patients: s.Patients, Seed: s.Seed})
	if err == nil && s.Settle > 0 && !meter.AwaitDuplicateChecks(ctx, []meter.Server{{Admin: s.Admin}}, s.Settle) {
		fmt.Fprintln(p.Stderr, "vertebra: duplicate checks may still be running")
	}
	if err == nil && s.Rows > 0 {
		err = matches.BatchTraces(ctx, node, s.Rows, func(t matches.TraceResult) { fmt.Fprintln(p.Stdout, t) })
	}
	if err == nil && s.Absent > 0 {
		err = matches.Accuracy(ctx, node, s.Absent, func(a matches.AccuracyResult) { fmt.Fprintln(p.Stdout, a) })
	}
	if err != nil || s.Registrations == 0 {
		return err
	}
	if node.GRPC == "" {
		fmt.Fprintln(p.Stderr, "vertebra: skipping the hard cases that load a relative; name the node's gRPC address with --grpc")
	}
	totals, err := matches.Deaths(ctx, node, s.Registrations, s.Clients, func(r matches.RegistrationResult) { fmt.Fprintln(p.Stdout, r) })
	if err != nil {
		return err
	}
	fmt.Fprintln(p.Stdout, totals)
	if totals.All.Wrong > 0 {
		return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%d living people were marked dead", totals.All.Wrong)}
	}
	return nil
}
