package scenarios

import (
	"context"
	"time"

	"vertebra/bench/faults"
	"vertebra/storage/record"
)

// scheduleLength is the length of the fault schedule for a run that ends when its work is done.
const scheduleLength = time.Hour

// recoveryTimeout is how long the nodes may take to become ready after the last fault.
const recoveryTimeout = time.Minute

// basicMix returns the default faults for scenarios that test a single service.
func basicMix() []string { return []string{"kill", "pause", "cut"} }

// killLeaderOf kills the leader of a mailbox's shard and restarts it a second later. It returns the node's ID, or "" if
// no node was killed.
func killLeaderOf(ctx context.Context, l *faults.Lab, mailbox string) string {
	standing, err := l.Status(ctx)
	if err != nil {
		l.Config.Logf("no node was killed: %v", err)
		return ""
	}
	slot := int(record.Subject("mailbox/" + mailbox).Slot())
	shard := uint32(slot*l.Config.Shards/record.Slots) + 1
	victim := l.Nodes[0]
	for _, s := range standing.Shards {
		for _, n := range l.Nodes {
			if uint32(s.ID) == shard && n.MemberID() == s.Leader {
				victim = n
			}
		}
	}
	l.Config.Logf("killing %s", victim.ID)
	victim.Kill()
	time.AfterFunc(time.Second, func() {
		if err := victim.Start(); err != nil {
			l.Config.Logf("cannot restart the node: %v", err)
		}
	})
	return victim.ID
}
