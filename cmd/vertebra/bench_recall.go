package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/care"
	"vertebra/bench/people"
	"vertebra/bench/recalls"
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

func (p *program) benchRecallCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recall",
		Short: "Measure recalls of lots on a running node: complete, fresh, and how fast",
		Long: `Measure recalls of lots on a running node: complete, fresh, and how fast.

The node is one of 'vertebra serve --access gateway', and holds what 'vertebra generate' makes
of --patients, --vaccinations and --seed. A lot has a 500th of the people, and one of the tenth
dose a 50th. Lots are recalled and compared with a scan of these people. Then vaccinations are
recorded at the rate of --writes, and each has to be in every recall that begins after its
acknowledgement. They stay on the node, in lots of their own.

Exit status: 0 measured, 1 stopped, 2 wrong use, 3 a recall was answered wrongly.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.String("http", "127.0.0.1:8080", "FHIR address of the node")
	flags.Int("patients", 1000, "how many people of the seed the node holds")
	flags.Int("vaccinations", care.VaccinationsEach, "how many vaccinations each has")
	flags.Uint64("seed", 1, "seed of the people")
	flags.Int("recalls", 100, "lots of each size that are recalled while nothing is written")
	flags.Int("writes", 1000, "vaccinations a second that are recorded afterwards; 0 records none")
	flags.Int("seconds", 20, "for how long")
	cmd.RunE = configured(p, (*recallSettings).validate, p.runRecall)
	return cmd
}

func (s *recallSettings) validate() (recalls.Settings, error) {
	var f faults
	f.checkLoopback(namedAddress{"http", s.HTTP})
	f.check(s.Patients >= 1 && s.Patients <= maxPatients, "patients", "%d is not between 1 and %d", s.Patients, maxPatients)
	f.check(s.Vaccinations >= 1 && s.Vaccinations <= maxVaccinations, "vaccinations", "%d is not between 1 and %d", s.Vaccinations, maxVaccinations)
	f.check(s.Recalls >= 0 && s.Recalls <= 100_000, "recalls", "%d is not between 0 and 100000", s.Recalls)
	f.check(s.Writes >= 0 && s.Writes <= 100_000, "writes", "%d is not between 0 and 100000", s.Writes)
	f.check(s.Seconds >= 1 && s.Seconds <= 3600, "seconds", "%d is not between 1 and 3600", s.Seconds)
	return recalls.Settings{HTTP: s.HTTP, Generator: people.New(s.Seed), People: s.Patients, Vaccinations: s.Vaccinations, Recalls: s.Recalls,
		Writes: s.Writes, Measure: time.Duration(s.Seconds) * time.Second, Nonce: uint64(time.Now().UnixNano())}, errors.Join(f...)
}

func (p *program) runRecall(ctx context.Context, s recallSettings, run recalls.Settings) error {
	err := bench.Check(ctx, bench.Target{HTTP: s.HTTP}.BehindGateway(), bench.Settings{Patients: s.Patients, Seed: s.Seed})
	if err == nil {
		err = recalls.Run(ctx, run, p.stdout)
	}
	if errors.Is(err, recalls.ErrWrong) {
		return &statusError{exitFindings, err}
	}
	return err
}
