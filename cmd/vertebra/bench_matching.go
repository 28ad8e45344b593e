package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/matches"
	"vertebra/bench/people"
)

// matchingSettings are those of bench matching.
type matchingSettings struct {
	HTTP          string `koanf:"http"`
	Admin         string `koanf:"admin"`
	Patients      int    `koanf:"patients"`
	Seed          uint64 `koanf:"seed"`
	Clients       int    `koanf:"clients"`
	Registrations int    `koanf:"registrations"`
	Rows          int    `koanf:"rows"`
}

// maxTracedRows is the most that a file of the batch trace may have.
const maxTracedRows = 500_000

func (p *program) benchMatchingCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "matching",
		Short: "Measure batch traces and registrations of deaths on a running node: who is found, and how fast",
		Long: `Measure batch traces and registrations of deaths on a running node: who is found, and how fast.

The node is one of 'vertebra serve --access gateway' and holds the people of --patients and
--seed. It is sent two files of --rows, one with NHS numbers and one with misspelt names,
while a client reads people. Then --registrations of deaths follow, with the mistakes that
registrars make. These people stay dead, so deaths can be measured on a node once.

Exit status: 0 measured, 1 stopped, 2 wrong use, 3 a usual registration was matched wrongly.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.String("http", "127.0.0.1:8080", "FHIR address of the node")
	flags.String("admin", "127.0.0.1:7070", "its admin address")
	flags.Int("patients", 1000, "how many people of the seed the node holds")
	flags.Uint64("seed", 1, "seed of the people, and of the mistakes")
	flags.Int("clients", 4, "registrars that send at the same time, 1024 at most")
	flags.Int("registrations", 100, "deaths; a fifth of the people at most")
	flags.Int("rows", 2000, "rows of each file; 0 sends none")
	cmd.RunE = configured(p, (*matchingSettings).validate, p.runMatching)
	return cmd
}

func (s *matchingSettings) validate() (matches.Node, error) {
	var f faults
	for _, a := range []namedAddress{{"http", s.HTTP}, {"admin", s.Admin}} {
		f.checkLoopback(a)
	}
	f.check(s.Patients >= 1 && s.Patients <= maxPatients, "patients", "%d is not between 1 and %d", s.Patients, maxPatients)
	f.check(s.Clients >= 1 && s.Clients <= 1024, "clients", "%d is not between 1 and 1024", s.Clients)
	f.check(s.Registrations >= 0 && s.Registrations <= s.Patients/5, "registrations", "%d is not between 0 and a fifth of the people", s.Registrations)
	f.check(s.Rows >= 0 && s.Rows <= maxTracedRows, "rows", "%d is not between 0 and %d", s.Rows, maxTracedRows)
	return matches.Node{HTTP: s.HTTP, Admin: s.Admin, Generator: people.New(s.Seed), People: s.Patients, Nonce: uint64(time.Now().UnixNano())}, errors.Join(f...)
}

func (p *program) runMatching(ctx context.Context, s matchingSettings, node matches.Node) error {
	err := bench.Check(ctx, bench.Target{HTTP: s.HTTP}.BehindGateway(), bench.Settings{Patients: s.Patients, Seed: s.Seed})
	if err == nil && s.Rows > 0 {
		err = matches.BatchTraces(ctx, node, s.Rows, func(t matches.Traced) { fmt.Fprintln(p.stdout, t) })
	}
	wrong := 0
	if err == nil && s.Registrations > 0 {
		err = matches.Deaths(ctx, node, s.Registrations, s.Clients, func(r matches.Registered) {
			if fmt.Fprintln(p.stdout, r); r.Usual {
				wrong += r.Wrong
			}
		})
	}
	if err == nil && wrong > 0 {
		return &statusError{exitFindings, fmt.Errorf("%d registrations were matched to another person", wrong)}
	}
	return err
}
