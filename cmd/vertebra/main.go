package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"vertebra/cmd/vertebra/app"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/logs"
	"vertebra/cmd/vertebra/machine"
	"vertebra/cmd/vertebra/node"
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
	p := &app.Application{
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
		Check: node.CheckData,
	}
	if !runsNodes {
		os.Exit(p.Run(ctx, os.Args[1:])) // SIGPIPE may end it sooner, as in "generate | head"
	}
	// A node must survive a stalled or closed reader of its output. Catch SIGPIPE instead of ignoring it, because child
	// processes would inherit an ignored signal.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	out := logs.NewQueue(machine.NonBlocking(os.Stdout))
	p.Log = logs.NewQueue(machine.NonBlocking(os.Stderr))
	p.Stdout, p.Stderr = out, p.Log
	status := p.Run(ctx, os.Args[1:])
	out.Close()
	p.Log.Close()
	os.Exit(status)
}
