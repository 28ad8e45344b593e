package benchcmd

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/care"
	"vertebra/bench/people"
	"vertebra/bench/recalls"
	"vertebra/cmd/vertebra/cli"
)

// recallSettings holds the settings of bench recall.
type recallSettings struct {
	HTTP         string `koanf:"http"`
	Patients     int    `koanf:"patients"`
	Vaccinations int    `koanf:"vaccinations"`
	Seed         uint64 `koanf:"seed"`
	Recalls      int    `koanf:"recalls"`
	Writes       int    `koanf:"writes"`
	Seconds      int    `koanf:"seconds"`
}

func (p *benchProgram) benchRecallCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recall",
		Short: "Measure the completeness, freshness and speed of vaccine lot recalls on a running node",
		Long: `Measure the completeness, freshness and speed of vaccine lot recalls on a running node.

The node must run 'vertebra serve --access gateway' and hold the output of 'vertebra generate'
for --patients, --vaccinations and --seed. A lot covers 1 in 500 patients, or 1 in 50 for the
tenth dose. Each recall is compared with a scan of the patients. The command then records
--writes vaccinations per second, each of which must appear in every recall that starts after it
is acknowledged. These vaccinations remain on the node, in separate lots.

Exit status: 0 success, 1 error, 2 invalid usage, 3 an incorrect recall.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.String("http", "127.0.0.1:8080", "FHIR address of the node")
	flags.Int("patients", 1000, "number of synthetic patients that the node holds")
	flags.Int("vaccinations", care.VaccinationsEach, "vaccinations per patient")
	flags.Uint64("seed", 1, "random seed for the patients")
	flags.Int("recalls", 100, "number of lots of each size to recall before writing starts")
	flags.Int("writes", 1000, "vaccinations to record per second; 0 skips the write phase")
	flags.Int("seconds", 20, "length of the write phase in seconds")
	cmd.RunE = cli.WithSettings(p.Program, (*recallSettings).validate, p.runRecall)
	return cmd
}

func (s *recallSettings) validate() (recalls.Settings, error) {
	var f cli.SettingErrors
	f.CheckLoopback(cli.NamedAddress{Name: "http", Value: s.HTTP})
	f.Check(s.Patients >= 1 && s.Patients <= cli.MaxPatients, "patients", "%d is not between 1 and %d", s.Patients, cli.MaxPatients)
	f.Check(s.Vaccinations >= 1 && s.Vaccinations <= cli.MaxVaccinations, "vaccinations", "%d is not between 1 and %d", s.Vaccinations, cli.MaxVaccinations)
	f.Check(s.Recalls >= 0 && s.Recalls <= 100_000, "recalls", "%d is not between 0 and 100000", s.Recalls)
	f.Check(s.Writes >= 0 && s.Writes <= 100_000, "writes", "%d is not between 0 and 100000", s.Writes)
	f.Check(s.Seconds >= 1 && s.Seconds <= 3600, "seconds", "%d is not between 1 and 3600", s.Seconds)
	return recalls.Settings{HTTP: s.HTTP, Generator: people.New(s.Seed), People: s.Patients, Vaccinations: s.Vaccinations, Recalls: s.Recalls,
		Writes: s.Writes, Measure: time.Duration(s.Seconds) * time.Second, Nonce: uint64(time.Now().UnixNano())}, errors.Join(f...)
}

func (p *benchProgram) runRecall(ctx context.Context, s recallSettings, run recalls.Settings) error {
	err := bench.Check(ctx, bench.Target{HTTP: s.HTTP}.BehindGateway(), bench.Settings{Patients: s.Patients, Seed: s.Seed})
	if err == nil {
		err = recalls.Run(ctx, run, p.Stdout)
	}
	if errors.Is(err, recalls.ErrWrong) {
		return &cli.StatusError{Status: cli.ExitFindings, Err: err}
	}
	return err
}
