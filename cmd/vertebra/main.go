package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"vertebra/cmd/vertebra/logs"
	"vertebra/cmd/vertebra/machine"
)

func main() {
	runsNodes := len(os.Args) > 1 && (os.Args[1] == "serve" || os.Args[1] == "dev")
	if runsNodes {
		machine.RestartTuned() // the others are clients, and measure time
		machine.HugeHeap()
	}
	machine.LimitGarbage()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	// Once the first signal has begun the end, the default handling is back, so that a
	// second one kills a process that does not want to.
	context.AfterFunc(ctx, stop)
	p := &program{
		stdout:    os.Stdout,
		stderr:    os.Stderr,
		stdin:     os.Stdin,
		environ:   os.Environ(),
		startNode: startNode,
		people:    madeUpPeople,
		check:     checkData,
	}
	if !runsNodes {
		os.Exit(p.run(ctx, os.Args[1:])) // and sooner when its reader has gone, as in generate | head
	}
	// A node goes on when the reader of its standard output or error stands still or goes away. Without this the next
	// write after a reader is gone ends the process. An ignored signal would stay ignored in commands that a node starts.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	out := logs.NewQueue(machine.Unblocked(os.Stdout))
	p.log = logs.NewQueue(machine.Unblocked(os.Stderr))
	p.stdout, p.stderr = out, p.log
	status := p.run(ctx, os.Args[1:])
	out.Close()
	p.log.Close()
	os.Exit(status)
}

// program is the command line with all that it reaches the world by, so that a
// test can run any command in its own process.
type program struct {
	stdout, stderr io.Writer
	stdin          io.Reader
	environ        []string
	// log is what stderr leads to in a process that runs nodes; nil in others, and in tests.
	log *logs.Queue
	// complain says why the command failed, in place of a line of text on stderr. May be nil.
	complain func(error)
	// startNode wires and starts a node; see node.go.
	startNode func(ctx context.Context, s settings, parts parts) (*running, error)
	// people returns what makes up the people of a seed; see generate.go.
	people func(seed uint64) personMaker
	// check compares what a stopped node's data directory holds; see node.go.
	check checker
}

// run executes the command line and returns the exit status.
func (p *program) run(ctx context.Context, args []string) int {
	root := p.rootCommand()
	root.SetArgs(args)
	command, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	var status *statusError
	if !errors.As(err, &status) {
		// cobra's own errors, of flags and arguments, are not typed: all that our commands
		// return is a statusError, so the rest is wrong use.
		if !command.HasSubCommands() {
			err = fmt.Errorf("%w\nUsage: %s", err, command.UseLine())
		}
		status = &statusError{exitUsage, fmt.Errorf("%w\nSee '%s --help'", err, command.CommandPath())}
	}
	if p.complain != nil {
		p.complain(status)
	} else {
		fmt.Fprintf(p.stderr, "vertebra: %v\n", status)
	}
	return status.status
}

func (p *program) rootCommand() *cobra.Command {
	root := group("vertebra", "A distributed database for health records, found by NHS number or by searching for the person",
		devCommand(p), serveCommand(p), generateCommand(p), loadCommand(p), p.benchCommand(), checkCommand(p), recoverCommand(p), backupCommand(p), historyCommand(p), newClusterCommand(p),
		accessCommand(p), auditCommand(p), mailboxCommand(p), eventsCommand(p), deathsCommand(p), certsCommand(p), manualCommand(), versionCommand(p))
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetOut(p.stdout)
	root.SetErr(p.stderr)
	inDecimal(root)
	return root
}

// group is a command that only has others.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(commands...)
	return cmd
}

// command is one that does something.
func command(use, short string, args cobra.PositionalArgs, run func(ctx context.Context, args []string) error) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: args, RunE: failing(func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), args) })}
}

// failing makes a command of a function: its errors end the program with status 1
// unless they carry a status of their own.
func failing(run func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		if err == nil || errors.As(err, new(*statusError)) {
			return err
		}
		return &statusError{exitFailed, err}
	}
}

// The exit statuses, beside 0 for success.
const (
	exitFailed   = 1
	exitUsage    = 2
	exitFindings = 3
)

// statusError is an error with the exit status that it ends the program with.
type statusError struct {
	status int
	err    error
}

// Error implements error.
func (e *statusError) Error() string { return e.err.Error() }

// Unwrap returns the error itself.
func (e *statusError) Unwrap() error { return e.err }

// misuse is an error that another command line, or another setting, would mend.
func misuse(err error) error { return &statusError{exitUsage, err} }
