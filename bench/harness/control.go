package harness

import (
	"context"
	"os/exec"

	"vertebra/bench"
	"vertebra/bench/outcome"
)

// startControl starts the control server and its client, if the plan has them. Close stops both.
func (s *Stage) startControl(ctx context.Context, like bench.Target) error {
	if s.plan.ControlRate == 0 {
		return nil
	}
	server := exec.CommandContext(ctx, s.plan.ControlCommand[0], s.plan.ControlCommand[1:]...)
	if _, err := server.StdinPipe(); err != nil { // stays open until Wait, or until this process exits
		return err
	}
	output, err := server.StdoutPipe()
	if err != nil {
		return err
	}
	if err := server.Start(); err != nil {
		return err
	}
	s.controlServer = server
	s.control, err = bench.NewControl(ctx, output, like)
	return err
}

// runControl sends the control's requests until ctx ends. Their arrivals are independent of the workload's.
func (s *Stage) runControl(ctx context.Context) {
	if s.control != nil {
		s.control.Run(ctx, s.plan.ControlRate, s.plan.Load.Nonce)
	}
}

// takeControl returns the control's results since its last call, or nil if there is no control.
func (s *Stage) takeControl() *outcome.Operation {
	if s.control == nil {
		return nil
	}
	return new(s.control.Take())
}

func (s *Stage) stopControl() {
	if s.control != nil {
		s.control.Close()
	}
	if s.controlServer != nil {
		_ = s.controlServer.Process.Kill() // an earlier exit shows in the control's failures
		_ = s.controlServer.Wait()
	}
}
