package cluster

import (
	"context"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// describeClockFault returns the cause of a fault, and what an operator can do about it.
func describeClockFault(m Machine, fault shard.ClockFault) (cause, remedy string) {
	if fault == shard.PausesUnseen {
		return "it could not notice a pause of its virtual machine", m.Remedy
	}
	cause = "the clock outside its virtual machine cannot be read"
	if _, err := m.Outside.Floor(); err != nil {
		cause += " (" + err.Error() + ")"
	}
	return cause, m.Remedy
}

// clockNotices returns a note if the node's reads are not local because it cannot rely on its clocks.
func clockNotices(t *shard.Table) []placement.Problem {
	fault := t.ClockFault()
	if fault == shard.NoClockFault {
		return nil
	}
	cause, remedy := describeClockFault(t.Host.Machine(), fault)
	return []placement.Problem{{
		Severity: placement.Note, Kind: placement.KindReadsNotLocal,
		Text: "its reads are not local, because " + cause + ": " + remedy,
	}}
}

// logClockFaults logs each change in whether the node can rely on its clocks, until ctx is done.
func logClockFaults(ctx context.Context, t *shard.Table) {
	if outside := t.Host.Machine().Outside; outside != nil {
		// A starting node may not have asked yet, which is no fault. The loop reports a failure.
		_, _ = outside.Read(ctx, time.Second)
	}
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
			cause, remedy := describeClockFault(t.Host.Machine(), fault)
			t.Host.Log.Warn("the node's reads are not local", "cause", cause, "remedy", remedy)
		}
		logged = fault
	}
}

// MarkPauses returns a mark for a request that has arrived, and will rely on look-ups with [base.Recent] in the control
// group. It does not block.
func (n *Node) MarkPauses() base.PauseMark { return n.table.MarkPauses() }

// PausedSince reports whether a pause of the machine may have made those look-ups older than they seemed. It shares the
// reading of the outside clock that a read has taken since the mark.
func (n *Node) PausedSince(ctx context.Context, mark base.PauseMark) bool {
	return n.table.PausedSince(ctx, mark)
}
