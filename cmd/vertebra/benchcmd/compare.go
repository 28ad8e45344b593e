package benchcmd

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
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/textfile"
)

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

func (p *benchProgram) benchCompareCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "compare [OLD NEW]",
		Short: "Test whether one build is significantly faster or slower than another",
		Long: `Test whether one build is significantly faster or slower than another.

With --old and --new, each binary runs its own cluster. They are measured in alternating turns
and compared pairwise, so that background load affects both alike. Both are started --stages
times to average out differences between processes. The other flags are as for 'vertebra bench
run', and default to one node and a closed loop.

Alternatively, OLD and NEW are files from 'vertebra bench run --json'. Separate runs are
noisier, so a larger difference is required. Use --paired for files that this command wrote with
--out.

Server CPU per operation and median latency are compared by a rank test at 99% confidence. See
bench/verdict for the method.

Exit status: 0 faster or inconclusive, 1 error, 2 invalid usage or runs that differ in their
workload, client or rate, 3 slower or with failures that the old run lacks.`,
		Args: cobra.MatchAll(cobra.MaximumNArgs(2), func(_ *cobra.Command, args []string) error {
			if len(args) == 1 {
				return errors.New("two files are required")
			}
			return nil
		}),
	}
	flags := cmd.Flags()
	addRunFlags(flags)
	flags.String("old", "", "baseline binary")
	flags.String("new", "", "binary to compare with the baseline")
	flags.Int("stages", 4, "number of times to start both binaries")
	flags.Int("pairs", 8, "pairs of turns per stage; each turn lasts for --measure")
	flags.Bool("paired", false, "the two files were measured in alternating turns")
	flags.Float64("least", 0, "smallest significant difference, as a fraction (default 0.05 if paired, otherwise 0.08)")
	flags.String("out", "", "directory for both results and an HTML report")
	replaceDefaults(cmd, map[string]string{"nodes": "1", "shards": "2", "warm-up": "500ms", "measure": "400ms", "people": "500", "clients": "4"})
	cmd.RunE = cli.WithExitStatus(func(cmd *cobra.Command, files []string) error {
		var s compareSettings
		if _, err := cli.MergeSettings(flags, p.Environ, &s); err != nil {
			return &cli.StatusError{Status: cli.ExitUsage, Err: err}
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
	rule := verdict.DefaultRule(pairs)
	if s.Least > 0 {
		rule.MinDifference = s.Least
	}
	return rule
}

// compareBinaries measures the two binaries alternately and prints the verdict.
func (p *benchProgram) compareBinaries(ctx context.Context, s compareSettings) error {
	if s.Old == "" || s.New == "" || s.Stages < 1 || s.Pairs < 1 || s.Stages*s.Pairs < 8 || s.Stages*s.Pairs > 60 {
		return &cli.StatusError{Status: cli.ExitUsage, Err: errors.New("give either two files, or --old and --new with --stages times --pairs between 8 and 60")}
	}
	var plans [2]harness.Plan
	for k, binary := range []string{s.Old, s.New} {
		run := s.runSettings
		run.Binary = binary
		plan, err := run.plan(p)
		if err != nil {
			return &cli.StatusError{Status: cli.ExitUsage, Err: err}
		}
		plan.OnProgress = nil
		plan.Environment.Servers = map[string]string{"vertebra": filepath.Base(binary)}
		plans[k] = plan
	}
	began := time.Now()
	a, b, err := harness.Interleaved{Stages: s.Stages, Pairs: s.Pairs, Turn: s.Measure}.Play(ctx, plans[0], plans[1])
	if err != nil {
		return err
	}
	fmt.Fprintf(p.Stderr, "  %d pairs of turns in %v\n", s.Stages*s.Pairs, time.Since(began).Round(time.Second))
	return errors.Join(p.saveComparison(s.Out, a, b), p.writeVerdict(a, b, s.rule(true)))
}

func (p *benchProgram) saveComparison(out string, a, b outcome.Run) error {
	if out == "" {
		return nil
	}
	if err := os.MkdirAll(out, 0o700); err != nil {
		return err
	}
	return errors.Join(
		p.WriteOutput(filepath.Join(out, "old.json"), a.Write), p.WriteOutput(filepath.Join(out, "new.json"), b.Write),
		p.WriteOutput(filepath.Join(out, "page.html"), func(w io.Writer) error { return page.Write(w, []outcome.Run{a, b}) }))
}

// writeVerdict prints the comparison and returns an error unless b is as good as a.
func (p *benchProgram) writeVerdict(a, b outcome.Run, rule verdict.Rule) error {
	c := verdict.Compare(a, b, rule)
	if err := c.WriteText(p.Stdout); err != nil {
		return err
	}
	switch c.Verdict {
	case verdict.Slower:
		return &cli.StatusError{Status: cli.ExitFindings, Err: errors.New("the new build is slower")}
	case verdict.Fails:
		return &cli.StatusError{Status: cli.ExitFindings, Err: errors.New("the new build has failed or incorrect operations")}
	case verdict.NotComparable:
		return cli.UsageError(errors.New("the runs must have the same workload, client and rate"))
	}
	return nil
}

func (p *benchProgram) benchGateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "gate FILE...",
		Short: "Fail if server CPU per operation exceeds a limit",
		Long: `Fail if server CPU per operation exceeds a limit.

Each FILE comes from 'vertebra bench run --json'. The --limits file holds a list such as
[{"workload":"reads","client":"http","server_cpu_us_per_op":80}]. A run without a limit fails.
Latency is not checked, because it is unreliable on a shared machine.

Exit status: 0 within the limits, 2 invalid usage, 3 over a limit or inconclusive.`,
		Args: cobra.MinimumNArgs(1),
	}
	limitsFile := cmd.Flags().String("limits", "", "JSON file with the limits (required)")
	cmd.RunE = cli.WithExitStatus(func(_ *cobra.Command, files []string) error {
		text, err := textfile.Read(*limitsFile)
		if err != nil {
			return &cli.StatusError{Status: cli.ExitUsage, Err: &cli.SettingError{Name: "limits", Reason: err.Error()}}
		}
		limits, err := verdict.ReadLimits(bytes.NewReader(text))
		if err != nil {
			return &cli.StatusError{Status: cli.ExitUsage, Err: err}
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
			return &cli.StatusError{Status: cli.ExitFindings, Err: err}
		}
		return nil
	})
	return cmd
}
