package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/prescribing"
	"vertebra/cmd/vertebra/cli"
)

// prescriptionSettings holds the settings of bench prescriptions.
type prescriptionSettings struct {
	HTTP       string `koanf:"http"`
	Seed       uint64 `koanf:"seed"`
	Held       int    `koanf:"held"`
	From       int    `koanf:"load-from"`
	Load       bool   `koanf:"load"`
	Released   int    `koanf:"released"`
	Patients   int    `koanf:"people"`
	Pharmacies int    `koanf:"pharmacies"`
	Clients    int    `koanf:"clients"`
	Seconds    int    `koanf:"seconds"`
	WarmUp     int    `koanf:"warm-up"`
	JSON       string `koanf:"json"`
	Prescriber string `koanf:"prescriber-certs"`
}

func (p *benchProgram) benchPrescriptionsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prescriptions",
		Short: "Benchmark prescription orders, releases by ID, nominated releases and the tracker",
		Long: `Benchmark prescription orders, releases by ID, nominated releases and the tracker.

The node must run 'vertebra serve --access gateway', and trust the prescriber. Run 'vertebra
certs dev --prescribers', give the node its --prescribers-ca and --prescribers-crl, and name the
directory in --prescriber-certs.

With --load, the command first orders --held synthetic prescriptions over HTTP; otherwise they
must already exist. Each client sends its next request as soon as it receives a response. A
nominated release returns up to 25 prescriptions, each updated on its patient's shard.

Exit status: 0 success, 1 error, 2 invalid usage, 3 incorrect responses.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.String("http", "127.0.0.1:8080", "FHIR address of the node")
	flags.Uint64("seed", 1, "random seed for the prescriptions")
	flags.Int("held", 10_000, "how many prescriptions the node holds")
	flags.Bool("load", false, "order the prescriptions before measuring")
	flags.Int("load-from", 0, "number of prescriptions already loaded, which --load skips")
	flags.Int("released", 0, "number of prescriptions that earlier runs have released")
	flags.Int("people", 100_000, "number of patients, up to 500000")
	flags.Int("pharmacies", 1000, "number of nominated pharmacies, up to 4096")
	flags.Int("clients", 4, "number of concurrent clients, up to 1024")
	flags.Int("seconds", 10, "seconds to measure each operation; 0 skips measuring")
	flags.Int("warm-up", 2, "seconds that each operation runs before it is measured")
	flags.String("prescriber-certs", "", "directory with the prescriber.pem and prescriber.key that sign the orders")
	flags.String("json", "", "write the results to this file")
	cmd.RunE = cli.WithSettings(p.Program, (*prescriptionSettings).validate, p.runPrescriptions)
	return cmd
}

// validate validates the settings and converts them to a benchmark configuration.
func (s *prescriptionSettings) validate() (bench.PrescriptionSettings, error) {
	var f cli.SettingErrors
	f.Check(s.Held >= 1 && s.Held <= 100_000_000, "held", "%d is not between 1 and 100000000", s.Held)
	f.Check(s.From >= 0 && s.From <= s.Held, "load-from", "%d is not between 0 and what is held", s.From)
	f.Check(s.Released >= 0 && s.Released < s.Held, "released", "%d is not between 0 and what is held", s.Released)
	f.Check(s.Patients >= 1 && s.Patients <= 500_000, "people", "%d is not between 1 and 500000", s.Patients)
	f.Check(s.Pharmacies >= 1 && s.Pharmacies <= 4096, "pharmacies", "%d is not between 1 and 4096", s.Pharmacies)
	f.Check(s.Clients >= 1 && s.Clients <= 1024, "clients", "%d is not between 1 and 1024", s.Clients)
	f.Check(s.Seconds >= 0 && s.Seconds <= 3600, "seconds", "%d is not between 0 and 3600", s.Seconds)
	f.Check(s.WarmUp >= 0 && s.WarmUp <= 3600, "warm-up", "%d is not between 0 and 3600", s.WarmUp)
	return bench.PrescriptionSettings{
		HTTP: s.HTTP, Held: s.Held, Released: s.Released, Clients: s.Clients,
		Series: prescribing.Series{Seed: s.Seed, Patients: s.Patients, Pharmacies: s.Pharmacies},
		WarmUp: time.Duration(s.WarmUp) * time.Second, Measure: time.Duration(s.Seconds) * time.Second,
	}, errors.Join(f...)
}

// signer returns the prescriber. Without a directory, only a sandbox accepts its signatures.
func (s *prescriptionSettings) signer() (*prescribing.Signer, error) {
	if s.Prescriber == "" {
		return prescribing.NewSigner(time.Now())
	}
	card, err := prescribing.ReadCard(s.Prescriber)
	if err != nil {
		return nil, err
	}
	return prescribing.ParseSigner(card)
}

func (p *benchProgram) runPrescriptions(ctx context.Context, s prescriptionSettings, how bench.PrescriptionSettings) (err error) {
	if how.Signer, err = s.signer(); err != nil {
		return err
	}
	if s.Load {
		began := time.Now()
		if err := bench.LoadPrescriptions(ctx, how, s.From); err != nil {
			return err
		}
		fmt.Fprintf(p.Stdout, "ordered %d prescriptions, %.0f a second\n", s.Held-s.From, float64(s.Held-s.From)/time.Since(began).Seconds())
	}
	if s.Seconds == 0 {
		return nil
	}
	rows, err := bench.MeasurePrescriptions(ctx, how)
	if errors.Is(err, bench.ErrPrescriptionsNotLoaded) {
		return fmt.Errorf("%s: %w: --load orders them; --seed, --people and --pharmacies must match the loaded data", s.HTTP, err)
	}
	if err = errors.Join(err, bench.WritePrescriptionResults(p.Stdout, rows)); err != nil {
		return err
	}
	if s.JSON != "" {
		if err := p.WriteOutput(s.JSON, asJSON(rows)); err != nil {
			return err
		}
	}
	for _, row := range rows {
		if row.Count+row.Wrong == 0 {
			return &cli.StatusError{Status: cli.ExitUsage, Err: &cli.SettingError{Name: "released", Reason: fmt.Sprintf("%s: earlier runs have released every prescription", row.Name)}}
		}
		if row.Wrong > 0 {
			return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%s: %d of %d requests failed or returned an incorrect response", row.Name, row.Wrong, row.Count+row.Wrong)}
		}
	}
	return nil
}
