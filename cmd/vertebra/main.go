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
		machine.RestartTuned() // client commands measure latency and need precise timers
		machine.AdviseHugePages()
	}
	machine.NewBudget(0).LimitGarbage()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	// Restore the default handlers after the first signal, so that a second one kills a process that hangs.
	context.AfterFunc(ctx, stop)
	p := &program{
		stdout:    os.Stdout,
		stderr:    os.Stderr,
		stdin:     os.Stdin,
		environ:   os.Environ(),
		startNode: startSoleNode,
		people:    syntheticPatients,
		check:     checkData,
	}
	if !runsNodes {
		os.Exit(p.run(ctx, os.Args[1:])) // SIGPIPE may end it sooner, as in "generate | head"
	}
	// A node must survive a stalled or closed reader of its output. Catch SIGPIPE instead of ignoring it, because child
	// processes would inherit an ignored signal.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	out := logs.NewQueue(machine.NonBlocking(os.Stdout))
	p.log = logs.NewQueue(machine.NonBlocking(os.Stderr))
	p.stdout, p.stderr = out, p.log
	status := p.run(ctx, os.Args[1:])
	out.Close()
	p.log.Close()
	os.Exit(status)
}

// program holds the external dependencies of the commands, so that tests can run any command in-process.
type program struct {
	stdout, stderr io.Writer
	stdin          io.Reader
	environ        []string
	// log is the queue behind stderr for serve and dev. It is nil for other commands and in tests.
	log *logs.Queue
	// If set, complain reports the command's error instead of printing it to stderr.
	reportError func(error)
	// startNode assembles and starts a node; see node.go.
	startNode func(ctx context.Context, s settings, parts nodeDeps) (*runningNode, error)
	// people returns the generator of synthetic patients for a seed; see generate.go.
	people func(seed uint64) patientGenerator
	// check verifies a stopped node's data directory; see node.go.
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
		// Commands always return a statusError, so any other error is a usage error from cobra.
		if !command.HasSubCommands() {
			err = fmt.Errorf("%w\nUsage: %s", err, command.UseLine())
		}
		status = &statusError{exitUsage, fmt.Errorf("%w\nSee '%s --help'", err, command.CommandPath())}
	}
	if p.reportError != nil {
		p.reportError(status)
	} else {
		fmt.Fprintf(p.stderr, "vertebra: %v\n", status)
	}
	return status.status
}

func (p *program) rootCommand() *cobra.Command {
	root := group("vertebra", "A distributed database for health records, with lookup by NHS number and demographic search",
		devCommand(p), serveCommand(p), generateCommand(p), loadCommand(p), p.benchCommand(), checkCommand(p), recoverCommand(p), backupCommand(p), historyCommand(p), newClusterCommand(p),
		accessCommand(p), auditCommand(p), mailboxCommand(p), eventsCommand(p), deathsCommand(p), certsCommand(p), manualCommand(), versionCommand(p))
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetOut(p.stdout)
	root.SetErr(p.stderr)
	useDecimalFlags(root)
	return root
}

// group returns a command that only contains subcommands.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(commands...)
	return cmd
}

// command returns a command that calls run.
func command(use, short string, args cobra.PositionalArgs, run func(ctx context.Context, args []string) error) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: args, RunE: withExitStatus(func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), args) })}
}

// withExitStatus wraps run so that an error without an exit status gets status 1.
func withExitStatus(run func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		if err == nil || errors.As(err, new(*statusError)) {
			return err
		}
		return &statusError{exitFailed, err}
	}
}

// Non-zero exit statuses.
const (
	exitFailed   = 1
	exitUsage    = 2
	exitFindings = 3
)

// statusError is an error with an exit status.
type statusError struct {
	status int
	err    error
}

// Error implements error.
func (e *statusError) Error() string { return e.err.Error() }

// Unwrap returns the underlying error.
func (e *statusError) Unwrap() error { return e.err }

// usageError marks err as a usage error, which only a different command line or setting can fix.
func usageError(err error) error { return &statusError{exitUsage, err} }
