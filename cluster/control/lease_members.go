package control

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// Who begins to lead must know whether anybody may hold a read lease. So each node says in the
// control group whether it heeds them, and
//
//   - a lease is given only if every server of the shard says so: each of them waits for leases
//     when it begins to lead;
//   - a node without them waits too, for as long as any node has them, or it has not yet read what
//     the control group says.
//
// So leases begin when the last node was restarted with them, and can be ended one node after the
// other. A node that decides by itself says that it heeds them once it knows of a second data centre, and
// does so until it ends. Every build that has leases reads that as the word of a node that was started with them.

const leasingSubjects = record.ControlPrefix + "read-leases/"

func isLeasingKey(k record.Key) bool { return strings.HasPrefix(string(k.Subject), leasingSubjects) }

// heedsLeases reports whether this node, when it begins to lead a shard, has to reckon with read
// leases. The control group has none: it is read to know of them.
func (g *Control) heedsLeases() bool {
	if g.Connections.Transport == nil {
		return false
	}
	if g.ReadLeases.Begun.Load() || (registration{g}).leasesAreDue() || !g.registered.Load() {
		return true
	}
	e := g.Directory.Load()
	for _, of := range e.Nodes {
		if of.State != placement.Removed && e.Leasing[of.ID] {
			return true
		}
	}
	return false
}

// leasesAreDue reports whether this node decides by itself, has not begun with read leases, and knows of several data centres.
func (g registration) leasesAreDue() bool {
	return g.ReadLeases.Auto && !g.ReadLeases.Begun.Load() && slices.ContainsFunc(g.Directory.Load().Nodes, func(of placement.Node) bool {
		return of.State != placement.Removed && of.DataCentre != g.DataCentre
	})
}

// Retire hands over what the node leads, before it closes, and outlasts the read leases.
func (g *Control) Retire() {
	g.Retiring.Store(true)
	g.handOverAll()
	// Wait until no read lease is left that this node has or gave. It is a follower by now, and has to get what is
	// written meanwhile: else writes would wait for the leases to end. Where it is the preferred leader it may be
	// handed leadership back in that time; ending then, it would leave its shards to an election.
	if !g.ReadLeases.Begun.Load() || g.Connections.Transport == nil || g.Directory.Load().Version < shard.VersionReadLeases {
		return
	}
	leads := func() bool {
		return slices.ContainsFunc(g.Shards(), func(s *shard.Shard) bool { return s.Leads() != nil })
	}
	for range 3 {
		inVain := leads() // the others are closing too, or take nothing: one more try is enough
		<-g.Clock.Base.After(shard.LeaseGiven)
		if !leads() {
			return
		}
		if g.handOverAll(); inVain {
			return
		}
	}
}

// retireTime bounds how long a node that closes tries to hand over.
const retireTime = time.Second

// handOverAll hands over what the node leads, so that nobody has to wait for an election.
func (g *Control) handOverAll() {
	ctx, cancel := context.WithTimeout(context.Background(), retireTime)
	defer cancel()
	var handing sync.WaitGroup
	for _, s := range g.Shards() {
		r := s.Leads()
		if r == nil {
			continue
		}
		if voters, _ := r.Group().Voters(); len(voters) > 1 {
			handing.Go(func() {
				if err := r.Transfer(ctx, ""); err != nil {
					g.Log.Info("leadership was not handed over", "shard", s.ID, "error", err)
				}
			})
		}
	}
	handing.Wait()
}
