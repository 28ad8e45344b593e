package benchcmd

import (
	"context"
	"os"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/harness"
	"vertebra/cmd/vertebra/cli"
)

const (
	// controlCommand is the hidden command with which bench run starts its control server.
	controlCommand = "control-server"
	// maxControlRate keeps the control from becoming a load of its own.
	maxControlRate = 1000
)

func (p *benchProgram) benchControlCommand() *cobra.Command {
	cmd := cli.Command(controlCommand, "Serve the control requests of bench run", cobra.NoArgs,
		func(ctx context.Context, _ []string) error { return bench.ServeControl(ctx, p.Stdin, p.Stdout) })
	cmd.Hidden = true
	return cmd
}

// planControl validates the control's settings and adds them to the plan.
func (s *runSettings) planControl(plan *harness.Plan) (f cli.SettingErrors) {
	if s.ControlRate == 0 {
		return nil
	}
	f.Check(s.ControlRate >= 1 && s.ControlRate <= maxControlRate, "control-rate", "%v is not between 1 and %d",
		s.ControlRate, maxControlRate)
	program, err := os.Executable() // --binary may be a release without the command
	f.Check(err == nil, "control-rate", "%v", err)
	plan.ControlRate, plan.ControlCommand = s.ControlRate, []string{program, "bench", controlCommand}
	return f
}
