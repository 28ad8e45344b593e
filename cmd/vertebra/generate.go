package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"vertebra/bench/care"
	"vertebra/bench/people"
)

// patientGenerator appends the JSON of synthetic patient i, counting from 0, to line. It adds no newline.
type patientGenerator func(i int, line []byte) []byte

// maxPatients is the number of distinct NHS numbers that the generator can assign.
const maxPatients = people.MaxPeople

// maxVaccinations limits the vaccinations per synthetic patient.
const maxVaccinations = 100

// syntheticPatients returns the generator of synthetic patients for a seed.
func syntheticPatients(seed uint64) patientGenerator {
	generator := people.New(seed)
	return func(i int, line []byte) []byte { return generator.Person(i).AppendLine(line) }
}

func generateCommand(p *program) *cobra.Command {
	var patients, vaccinations int
	var seed uint64
	var out string
	cmd := command("generate", "Generate synthetic patients as NDJSON for 'vertebra load'", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		if patients < 1 || patients > maxPatients {
			return usageError(&settingError{"patients", fmt.Sprintf("%d is not between 1 and %d", patients, maxPatients)})
		}
		if vaccinations < 0 || vaccinations > maxVaccinations {
			return usageError(&settingError{"vaccinations", fmt.Sprintf("%d is not between 0 and %d", vaccinations, maxVaccinations)})
		}
		return p.writeTo(out, func(w io.Writer) error {
			if err := writePeople(ctx, w, p.people(seed), patients); err != nil || vaccinations == 0 {
				return err
			}
			generator := people.New(seed)
			return writeRecords(ctx, w, patients, func(dst []byte, i int) ([]byte, error) {
				return care.AppendVaccinations(dst, generator.Person(i), vaccinations), nil
			})
		})
	})
	cmd.Flags().IntVar(&patients, "patients", 1000, "number of patients")
	cmd.Flags().IntVar(&vaccinations, "vaccinations", 0, "vaccinations per patient, written after the patients")
	cmd.Flags().Uint64Var(&seed, "seed", 1, "random seed; the same seed generates the same patients")
	cmd.Flags().StringVar(&out, "out", "", "output file (default standard output)")
	return cmd
}

// writeTo calls write with the file at path, or standard output when path is empty.
func (p *program) writeTo(path string, write func(io.Writer) error) error {
	if path == "" {
		return write(p.stdout)
	}
	file, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("--out: %w", err)
	}
	return errors.Join(write(file), file.Close())
}

// writePeople writes the first count patients as NDJSON.
func writePeople(ctx context.Context, w io.Writer, person patientGenerator, count int) error {
	buffered := bufio.NewWriterSize(w, 1<<18)
	var line []byte
	for i := range count {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		line = append(person(i, line[:0]), '\n')
		if _, err := buffered.Write(line); err != nil {
			return fmt.Errorf("generate: %w", err)
		}
	}
	if err := buffered.Flush(); err != nil {
		return fmt.Errorf("generate: %w", err)
	}
	return nil
}
