package loadcmd

import (
	"bufio"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"vertebra/bench/care"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/cli"
)

// GenerateCommand returns the generate command.
func GenerateCommand(p *cli.Program) *cobra.Command {
	var patients, vaccinations int
	var seed uint64
	var out string
	var national, benchmark bool
	cmd := cli.Command("generate", "Generate synthetic patients as NDJSON for 'vertebra load'", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		if patients < 1 || patients > cli.MaxPatients {
			return cli.UsageError(&cli.SettingError{Name: "patients", Reason: fmt.Sprintf("%d is not between 1 and %d", patients, cli.MaxPatients)})
		}
		if vaccinations < 0 || vaccinations > cli.MaxVaccinations {
			return cli.UsageError(&cli.SettingError{Name: "vaccinations", Reason: fmt.Sprintf("%d is not between 0 and %d", vaccinations, cli.MaxVaccinations)})
		}
		generator, person := people.New(seed).WithNationalDensity(national), p.People(seed)
		if benchmark {
			generator = generator.Isolated()
		}
		if national || benchmark {
			person = func(i int, line []byte) []byte { return generator.Person(i).AppendLine(line) }
		}
		return p.WriteOutput(out, func(w io.Writer) error {
			if err := WritePeople(ctx, w, person, patients); err != nil || vaccinations == 0 {
				return err
			}
			return WriteRecords(ctx, w, patients, func(dst []byte, i int) ([]byte, error) {
				return care.AppendVaccinations(dst, generator.Person(i), vaccinations), nil
			})
		})
	})
	cmd.Flags().IntVar(&patients, "patients", 1000, "number of patients")
	cmd.Flags().IntVar(&vaccinations, "vaccinations", 0, "vaccinations per patient, written after the patients")
	cmd.Flags().Uint64Var(&seed, "seed", 1, "random seed; the same seed generates the same patients")
	cmd.Flags().BoolVar(&national, "national-density", false, cli.NationalDensityUsage)
	cmd.Flags().BoolVar(&benchmark, "benchmark", false, "generate the patients for 'vertebra bench prepare --imported'")
	cmd.Flags().StringVar(&out, "out", "", "output file (default standard output)")
	return cmd
}

// WritePeople writes the first count patients as NDJSON.
func WritePeople(ctx context.Context, w io.Writer, person cli.PatientGenerator, count int) error {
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

// WriteRecords writes the records of the first count people.
func WriteRecords(ctx context.Context, w io.Writer, count int, record func([]byte, int) ([]byte, error)) error {
	buffered := bufio.NewWriterSize(w, 1<<18)
	var lines []byte
	for i := range count {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		var err error
		if lines, err = record(lines[:0], i); err != nil {
			return err
		}
		if _, err := buffered.Write(lines); err != nil {
			return err
		}
	}
	return buffered.Flush()
}
