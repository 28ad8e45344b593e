package benchcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"vertebra/bench/outcome"
	"vertebra/bench/page"
	"vertebra/cmd/vertebra/cli"
)

func (p *benchProgram) benchReportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "report FILE...",
		Short: "Print benchmark results as a table, or write a self-contained HTML report",
		Long: `Print benchmark results as a table, or write a self-contained HTML report.

Each FILE comes from 'vertebra bench run --json FILE', or is the saved output of a run with
'--json -'. The results of generators that ran together are merged into one run, with a row for
each generator. The report has the same verdict as the run, but a failed run does not change this
command's exit status.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a generator is missing, stopped early or
started late.`,
		Args: cobra.MinimumNArgs(1),
	}
	html := cmd.Flags().String("html", "", "write an HTML report to this file")
	markdown := cmd.Flags().Bool("markdown", false, "print Markdown tables instead of plain text")
	cmd.RunE = cli.WithExitStatus(func(_ *cobra.Command, files []string) error {
		runs, err := p.mergeFiles(files)
		if err != nil {
			return err
		}
		if err := p.saveRuns(runSettings{HTML: *html, markdown: *markdown}, runs); err != nil {
			return err
		}
		var problems []string
		for _, r := range runs {
			problems = append(problems, r.GeneratorProblems()...)
		}
		if len(problems) > 0 {
			return &cli.StatusError{Status: cli.ExitFindings, Err: errors.New(strings.Join(problems, "; "))}
		}
		return nil
	})
	return cmd
}

// mergeFiles reads and merges result files. It tolerates one unreadable file for each missing generator, because a
// generator that is killed leaves no results.
func (p *benchProgram) mergeFiles(files []string) (runs []outcome.Run, err error) {
	var unreadable []error
	for _, file := range files {
		if r, err := outcome.ReadFile(file); err != nil {
			unreadable = append(unreadable, err)
		} else {
			runs = append(runs, r)
		}
	}
	if runs, err = outcome.Merge(runs); err != nil {
		return nil, err
	}
	expected := 0
	for _, r := range runs {
		expected += max(len(r.Parts), 1)
	}
	if len(files) > expected {
		return nil, errors.Join(unreadable...)
	}
	for _, err := range unreadable {
		fmt.Fprintln(p.Stderr, "warning:", err)
	}
	return runs, nil
}

// saveRuns prints the runs and writes the requested report files.
func (p *benchProgram) saveRuns(s runSettings, runs []outcome.Run) error {
	var failed []error
	if s.markdown {
		failed = append(failed, page.WriteMarkdown(p.Stdout, runs))
	} else {
		for _, r := range runs {
			failed = append(failed, page.WriteText(p.Stdout, r))
		}
	}
	if s.JSON == "-" {
		failed = append(failed, runs[0].WriteLine(p.Stdout))
	} else if s.JSON != "" {
		failed = append(failed, p.WriteOutput(s.JSON, runs[0].Write))
	}
	if s.HTML != "" {
		failed = append(failed, p.WriteOutput(s.HTML, func(w io.Writer) error { return page.Write(w, runs) }))
	}
	return errors.Join(failed...)
}
