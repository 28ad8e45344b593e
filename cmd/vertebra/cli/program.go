package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cmd/vertebra/logs"
)

// Program holds the external dependencies of the commands, so that tests can run any command in-process.
type Program struct {
	Stdout, Stderr io.Writer
	Stdin          io.Reader
	Environ        []string
	// Log is the queue behind stderr for serve and dev. It is nil for other commands and in tests.
	Log *logs.Queue
	// If set, ReportError reports the command's error instead of printing it to stderr.
	ReportError func(error)
	// People returns the generator of synthetic patients for a seed.
	People func(seed uint64) PatientGenerator
}

// Execute runs the subcommand of root that args name, reports its error, and returns the exit status.
func (p *Program) Execute(ctx context.Context, root *cobra.Command, args []string) int {
	root.SetArgs(args)
	command, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	var status *StatusError
	if !errors.As(err, &status) {
		// Commands always return a StatusError, so any other error is a usage error from cobra.
		if !command.HasSubCommands() {
			err = fmt.Errorf("%w\nUsage: %s", err, command.UseLine())
		}
		status = &StatusError{ExitUsage, fmt.Errorf("%w\nSee '%s --help'", err, command.CommandPath())}
	}
	if p.ReportError != nil {
		p.ReportError(status)
	} else {
		fmt.Fprintf(p.Stderr, "vertebra: %v\n", status)
	}
	return status.Status
}

// Group returns a command that only contains subcommands.
func Group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: rejectUnknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.SetFlagErrorFunc(explainFlagError)
	cmd.AddCommand(commands...)
	return cmd
}

// AddSection adds subcommands that the help lists under one heading. Sections appear in the order of the calls, and the
// commands of a section in alphabetical order.
func AddSection(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
		parent.AddCommand(cmd)
	}
}

// Command returns a command that calls run.
func Command(use, short string, args cobra.PositionalArgs, run func(ctx context.Context, args []string) error) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: args, RunE: WithExitStatus(func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), args) })}
}

// WriteOutput calls write with the file at path, or standard output when path is empty.
func (p *Program) WriteOutput(path string, write func(io.Writer) error) error {
	if path == "" {
		return write(p.Stdout)
	}
	file, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("--out: %w", err)
	}
	return errors.Join(write(file), file.Close())
}

// ProgressEvery is the interval between progress lines when the output is not a terminal.
const ProgressEvery = 10 * time.Second
