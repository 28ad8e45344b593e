package cluster

import (
	"context"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// describeClockFault returns the cause of a fault, and what an operator can do about it.
func describeClockFault(fault shard.ClockFault) (cause, remedy string) {
	if fault == shard.HostClockFails {
		return "the clock of its virtual machine's host cannot be read",
			"check the kernel's log and the host's clock source, and restart the node"
	}
	return "it could not notice a pause of its virtual machine",
		"restart it with access to its host's clock (ptp_kvm or ptp_vmw), " +
			"or with --clocks-count-pauses if the machine's clocks never stop"
}

// clockNotices returns a note if the node's reads are not local because it cannot rely on its clocks.
func clockNotices(t *shard.Table) []placement.Problem {
	fault := t.ClockFault()
	if fault == shard.NoClockFault {
		return nil
	}
	cause, remedy := describeClockFault(fault)
	return []placement.Problem{{
		Severity: placement.Note, Kind: placement.KindReadsNotLocal,
		Text: "its reads are not local, because " + cause + ": " + remedy,
	}}
}

// logClockFaults logs each change in whether the node can rely on its clocks, until ctx is done.
func logClockFaults(ctx context.Context, t *shard.Table) {
	logged := shard.NoClockFault
	for {
		select {
		case <-shard.OnTick(t.Host.Clock.Base, time.Second):
		case <-ctx.Done():
			return
		}
		fault := t.ClockFault()
		switch fault {
		case logged:
		case shard.NoClockFault:
			t.Host.Log.Info("the node can rely on its clocks again")
		default:
			cause, remedy := describeClockFault(fault)
			t.Host.Log.Warn("the node's reads are not local", "cause", cause, "remedy", remedy)
		}
		logged = fault
	}
}
