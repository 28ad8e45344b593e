package control

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"vertebra/cluster/shard"
	"vertebra/cluster/shard/lease"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// Each node records in the control group whether it has read leases enabled, and a replica requests one only if all the
// shard's servers have. That is only policy: every leader honours the promises that the voters report.
const leasingSubjects = record.ControlPrefix + "read-leases/"

func isLeasingKey(k record.Key) bool { return strings.HasPrefix(string(k.Subject), leasingSubjects) }

// PrepareShutdown prepares for shutdown by transferring all leadership and waiting for read leases to expire.
func (g *Control) PrepareShutdown() {
	g.Host.ReadLeases.Retire()
	g.handOverAll()
	// Keep replicating until the promises to this node have ended, or writes would stall until then.
	// If the planner hands leadership back during the wait, transfer it again to avoid an election.
	if !g.Host.ReadLeases.Honoured() || g.Connections.Transport == nil {
		return
	}
	leads := func() bool {
		return slices.ContainsFunc(g.Table.Shards(), func(s *shard.Shard) bool { return s.LocalLeader() != nil })
	}
	for range 3 {
		lastAttempt := leads() // the last transfer failed, so try only once more
		<-g.Host.Clock.Base.After(lease.VoterDuration)
		if !leads() {
			return
		}
		g.handOverAll()
		if lastAttempt {
			return
		}
	}
}

// Retire stops the node from requesting read leases, and transfers its leaderships until ctx is done. It
// repeats the transfers because one may fail, and because the node may still win an election.
func Retire(ctx context.Context, g *Control) {
	g.Host.ReadLeases.Retire()
	for {
		g.handOverAll()
		if !pacing.SleepOn(ctx, g.Host.Clock.Base, retireTime) {
			return
		}
	}
}

// retireTime is the timeout for the leadership transfers at shutdown.
const retireTime = time.Second

// handOverAll transfers the leadership of all shards that this node leads, to avoid election timeouts.
func (g *Control) handOverAll() {
	ctx, cancel := context.WithTimeout(context.Background(), retireTime)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range g.Table.Shards() {
		r := s.LocalLeader()
		if r == nil {
			continue
		}
		if voters, _ := r.Group().Membership.Voters(); len(voters) > 1 {
			wg.Go(func() {
				if err := r.Transfer(ctx, ""); err != nil {
					g.Host.Log.Info("leadership was not handed over", "shard", s.ID, "error", err)
				}
			})
		}
	}
	wg.Wait()
}
