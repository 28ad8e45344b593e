package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"vertebra/cmd/vertebra/admincmd"
	"vertebra/cmd/vertebra/benchcmd"
	"vertebra/cmd/vertebra/certscmd"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/clustercmd"
	"vertebra/cmd/vertebra/datacmd"
	"vertebra/cmd/vertebra/directorycmd"
	"vertebra/cmd/vertebra/loadcmd"
	"vertebra/cmd/vertebra/logs"
	"vertebra/cmd/vertebra/machine"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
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
	p := &application{
		Runner: node.Runner{
			Program: cli.Program{
				Stdout:  os.Stdout,
				Stderr:  os.Stderr,
				Stdin:   os.Stdin,
				Environ: os.Environ(),
				People:  cli.SyntheticPatients,
			},
			StartNode: node.StartSole,
		},
		check: node.CheckData,
	}
	if !runsNodes {
		os.Exit(p.run(ctx, os.Args[1:])) // SIGPIPE may end it sooner, as in "generate | head"
	}
	// A node must survive a stalled or closed reader of its output. Catch SIGPIPE instead of ignoring it, because child
	// processes would inherit an ignored signal.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	out := logs.NewQueue(machine.NonBlocking(os.Stdout))
	p.Log = logs.NewQueue(machine.NonBlocking(os.Stderr))
	p.Stdout, p.Stderr = out, p.Log
	status := p.run(ctx, os.Args[1:])
	out.Close()
	p.Log.Close()
	os.Exit(status)
}

// application holds the dependencies of all commands.
type application struct {
	node.Runner
	// check verifies a stopped node's data directory.
	check node.Checker
}

// run executes the command line and returns the exit status.
func (a *application) run(ctx context.Context, args []string) int {
	return a.Execute(ctx, a.rootCommand(), args)
}

func (a *application) rootCommand() *cobra.Command {
	p := &a.Program
	root := cli.Group("vertebra", "A distributed database for health records, with lookup by NHS number and demographic search",
		servecmd.DevCommand(&a.Runner),
		servecmd.ServeCommand(&a.Runner),
		loadcmd.GenerateCommand(p),
		loadcmd.LoadCommand(p),
		benchcmd.Command(p),
		datacmd.CheckCommand(p, a.check),
		datacmd.RecoverCommand(p),
		datacmd.BackupCommand(p),
		admincmd.HistoryCommand(p),
		clustercmd.Command(p),
		admincmd.AccessCommand(p),
		admincmd.ValidationCommand(p),
		admincmd.AuditCommand(p),
		admincmd.MailboxCommand(p),
		admincmd.EventsCommand(p),
		admincmd.DeathsCommand(p),
		admincmd.CardsCommand(p),
		directorycmd.Command(p),
		certscmd.Command(p),
		cli.ManualCommand(),
		cli.VersionCommand(p),
	)
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetOut(p.Stdout)
	root.SetErr(p.Stderr)
	cli.UseDecimalFlags(root)
	return root
}
