package loadcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/care"
	"vertebra/bench/history"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/cli"
)

// GenerateCommand returns the generate command.
func GenerateCommand(p *cli.Program) *cobra.Command {
	var patients, vaccinations, years int
	var seed uint64
	var out, until string
	var national, benchmark bool
	cmd := cli.Command("generate", "Generate synthetic patients as NDJSON for 'vertebra load'", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		if patients < 1 || patients > cli.MaxPatients {
			return cli.UsageError(&cli.SettingError{Name: "patients", Reason: fmt.Sprintf("%d is not between 1 and %d", patients, cli.MaxPatients)})
		}
		if vaccinations < 0 || vaccinations > cli.MaxVaccinations {
			return cli.UsageError(&cli.SettingError{Name: "vaccinations", Reason: fmt.Sprintf("%d is not between 0 and %d", vaccinations, cli.MaxVaccinations)})
		}
		span, err := historySpan(years, until)
		if err != nil {
			return cli.UsageError(err)
		}
		generator, person := people.New(seed).WithNationalDensity(national), p.People(seed)
		if benchmark {
			generator = generator.Isolated()
		}
		if national || benchmark {
			person = func(i int, line []byte) []byte { return generator.Person(i).AppendLine(line) }
		}
		return p.WriteOutput(out, func(w io.Writer) error {
			var err error
			if years == 0 {
				err = WritePeople(ctx, w, person, patients)
			} else {
				err = livedIn(generator, patients, span, benchmark).Write(ctx, w)
			}
			if err != nil || vaccinations == 0 {
				return err
			}
			return WriteRecords(ctx, w, patients, func(dst []byte, i int) ([]byte, error) {
				return care.AppendVaccinations(dst, generator.Person(i), vaccinations), nil
			})
		})
	})
	cmd.Flags().IntVar(&patients, "patients", 1000, "number of patients")
	cmd.Flags().IntVar(&vaccinations, "vaccinations", 0, "vaccinations per patient, written after the patients")
	cmd.Flags().IntVar(&years, "years", 0, cli.YearsUsage)
	cmd.Flags().StringVar(&until, "until", "", "day on which the history ends, such as 2026-04-01 (default today)")
	cmd.Flags().Uint64Var(&seed, "seed", 1, "random seed; the same seed generates the same patients")
	cmd.Flags().BoolVar(&national, "national-density", false, cli.NationalDensityUsage)
	cmd.Flags().BoolVar(&benchmark, "benchmark", false, "generate the patients for 'vertebra bench prepare --imported'")
	cmd.Flags().StringVar(&out, "out", "", "output file (default standard output)")
	return cmd
}

// historySpan returns the span that --years and --until select.
func historySpan(years int, until string) (history.Span, error) {
	var f cli.SettingErrors
	cli.CheckYears(&f, years)
	end := history.Today()
	if until != "" {
		var err error
		end, err = time.Parse(time.DateOnly, until)
		f.Check(err == nil && end.Year() >= firstUntil && end.Year() < lastUntil, "until",
			"%q is not a day from %d to %d, such as 2026-04-01", until, firstUntil, lastUntil-1)
		f.Check(years > 0, "until", "needs --years")
	}
	return history.Years(years, end), errors.Join(f...)
}

// firstUntil and lastUntil keep a history after 1970, and within the validity of its prescribers' certificates.
const firstUntil, lastUntil = 2005, 2100

// livedIn returns the first count patients with their history. For a benchmark, it leaves room for the summaries that
// bench prepare loads.
func livedIn(g *people.Generator, count int, span history.Span, benchmark bool) history.Population {
	p := history.Population{Generator: history.New(g), End: count, Span: span}
	if benchmark {
		p.OmitSummaries = bench.Records{}.HasSummary
	}
	return p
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
