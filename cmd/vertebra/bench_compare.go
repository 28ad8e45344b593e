package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"vertebra/bench/harness"
	"vertebra/bench/outcome"
	"vertebra/bench/page"
	"vertebra/bench/verdict"
	"vertebra/cmd/vertebra/textfile"
)

func (p *program) benchReportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "report FILE...",
		Short: "Show runs as a page of HTML that needs nothing else, and as a table",
		Args:  cobra.MinimumNArgs(1),
	}
	html := cmd.Flags().String("html", "", "file for the page")
	markdown := cmd.Flags().Bool("markdown", false, "print Markdown, with a table for each run, in place of the table for a terminal")
	cmd.RunE = failing(func(_ *cobra.Command, files []string) error {
		runs, err := readRuns(files)
		if err != nil {
			return err
		}
		return p.keepRuns(runSettings{HTML: *html, markdown: *markdown}, runs)
	})
	return cmd
}

func readRuns(files []string) (runs []outcome.Run, err error) {
	for _, file := range files {
		r, err := outcome.ReadFile(file)
		if err != nil {
			return nil, err
		}
		runs = append(runs, r)
	}
	return runs, nil
}

// compareSettings holds the settings of bench compare.
type compareSettings struct {
	runSettings `koanf:",squash"`
	Old         string  `koanf:"old"`
	New         string  `koanf:"new"`
	Stages      int     `koanf:"stages"`
	Pairs       int     `koanf:"pairs"`
	Paired      bool    `koanf:"paired"`
	Least       float64 `koanf:"least"`
	Out         string  `koanf:"out"`
}

func (p *program) benchCompareCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "compare [OLD NEW]",
		Short: "Say whether a build is faster or slower than another, or that it cannot be told",
		Long: `Say whether a build is faster or slower than another, or that it cannot be told.

With --old and --new two programs are run in turns, each on a cluster of its own, and
compared pair by pair: what slows the machine for a while slows both. Both are started
--stages times, so that what a process happens to be like is not taken for the program. The other flags are
those of 'vertebra bench run'; by default it is one node, and a closed loop.

OLD and NEW are files of 'vertebra bench run --json' instead. Runs that were made one after
the other differ by what the machine did meanwhile, so that only a larger difference counts;
--paired says that their turns were made in pairs, as --out of this command keeps them.

Servers' CPU an operation and the median latency are compared, by ranks, with an interval of
99 %: bench/verdict tells why.

Exit status: 0 faster or cannot tell, 1 stopped, 2 wrong use, 3 slower.`,
		Args: cobra.MatchAll(cobra.MaximumNArgs(2), func(_ *cobra.Command, args []string) error {
			if len(args) == 1 {
				return errors.New("there have to be two files")
			}
			return nil
		}),
	}
	flags := cmd.Flags()
	addRunFlags(flags)
	flags.String("old", "", "the program to compare with")
	flags.String("new", "", "the program that is compared")
	flags.Int("stages", 4, "how often both programs are started")
	flags.Int("pairs", 8, "pairs of turns of each start; --measure is how long a turn is")
	flags.Bool("paired", false, "the turns of the files were made in pairs")
	flags.Float64("least", 0, "the smallest difference that counts, as a share; 0 is 0.05 in pairs and 0.08 else")
	flags.String("out", "", "folder for both runs and their page")
	replaceDefaults(cmd, map[string]string{"nodes": "1", "shards": "2", "warm-up": "500ms", "measure": "400ms", "people": "500", "clients": "4"})
	cmd.RunE = failing(func(cmd *cobra.Command, files []string) error {
		var s compareSettings
		if _, err := mergeSettings(flags, p.environ, &s); err != nil {
			return &statusError{exitUsage, err}
		}
		if len(files) == 2 {
			runs, err := readRuns(files)
			if err != nil {
				return err
			}
			return p.writeVerdict(runs[0], runs[1], s.rule(s.Paired))
		}
		return p.compareBinaries(cmd.Context(), s)
	})
	return cmd
}

func (s compareSettings) rule(pairs bool) verdict.Rule {
	rule := verdict.Sensible(pairs)
	if s.Least > 0 {
		rule.Least = s.Least
	}
	return rule
}

// compareBinaries measures the two binaries alternately and prints the verdict.
func (p *program) compareBinaries(ctx context.Context, s compareSettings) error {
	if s.Old == "" || s.New == "" || s.Stages < 1 || s.Pairs < 1 || s.Stages*s.Pairs < 8 || s.Stages*s.Pairs > 60 {
		return &statusError{exitUsage, errors.New("either two files, or --old and --new and between 8 and 60 pairs in all --stages")}
	}
	var plans [2]harness.Plan
	for k, binary := range []string{s.Old, s.New} {
		run := s.runSettings
		run.Binary = binary
		plan, err := run.plan(p)
		if err != nil {
			return &statusError{exitUsage, err}
		}
		plan.Said = nil
		plan.Environment.Servers = map[string]string{"vertebra": filepath.Base(binary)}
		plans[k] = plan
	}
	began := time.Now()
	a, b, err := harness.Interleaved{Stages: s.Stages, Pairs: s.Pairs, Turn: s.Measure}.Play(ctx, plans[0], plans[1])
	if err != nil {
		return err
	}
	fmt.Fprintf(p.stderr, "  %d pairs of turns in %v\n", s.Stages*s.Pairs, time.Since(began).Round(time.Second))
	return errors.Join(p.keepCompared(s.Out, a, b), p.writeVerdict(a, b, s.rule(true)))
}

func (p *program) keepCompared(out string, a, b outcome.Run) error {
	if out == "" {
		return nil
	}
	if err := os.MkdirAll(out, 0o700); err != nil {
		return err
	}
	return errors.Join(
		p.writeTo(filepath.Join(out, "old.json"), a.Write), p.writeTo(filepath.Join(out, "new.json"), b.Write),
		p.writeTo(filepath.Join(out, "page.html"), func(w io.Writer) error { return page.Write(w, []outcome.Run{a, b}) }))
}

// writeVerdict prints the comparison and returns an error if b is slower than a.
func (p *program) writeVerdict(a, b outcome.Run, rule verdict.Rule) error {
	c := verdict.Compare(a, b, rule)
	if err := c.WriteText(p.stdout); err != nil {
		return err
	}
	if c.Verdict == verdict.Slower {
		return &statusError{exitFindings, errors.New("it is slower")}
	}
	return nil
}

func (p *program) benchGateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "gate FILE...",
		Short: "Hold runs to limits on the servers' CPU an operation",
		Long: `Hold runs to limits on the servers' CPU an operation.

FILEs are of 'vertebra bench run --json'. --limits is a list such as
[{"workload":"reads","client":"http","server_cpu_us_per_op":80}]; a run that has no limit in
it does not pass. Time is not held to anything: a machine that others use takes it.

Exit status: 0 within the limits, 2 wrong use, 3 over a limit, or not to be told.`,
		Args: cobra.MinimumNArgs(1),
	}
	limitsFile := cmd.Flags().String("limits", "", "file with the limits; needed")
	cmd.RunE = failing(func(_ *cobra.Command, files []string) error {
		text, err := textfile.Read(*limitsFile)
		if err != nil {
			return &statusError{exitUsage, &settingError{"limits", err.Error()}}
		}
		limits, err := verdict.ReadLimits(bytes.NewReader(text))
		if err != nil {
			return &statusError{exitUsage, err}
		}
		runs, err := readRuns(files)
		if err != nil {
			return err
		}
		var over []error
		for _, r := range runs {
			over = append(over, verdict.Gate(r, limits))
		}
		if err := errors.Join(over...); err != nil {
			return &statusError{exitFindings, err}
		}
		return nil
	})
	return cmd
}
