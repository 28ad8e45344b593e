package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"vertebra/storage/record"
)

// maxBootstrapNodes bounds Config.Expect.
const maxBootstrapNodes = 255

// announceTimeout limits the wait for a metadata update to be sent. Gossip retransmits it in any case.
const announceTimeout = time.Second

// exchangeEvery is the interval between full state exchanges during bootstrap. A busy machine drops gossip packets, and
// memberlist's own exchange would delay each bootstrap step by up to a minute.
const exchangeEvery = time.Second

// listenFirst is how long a bootstrap node listens before it votes. A node whose disk was wiped may know no member of
// its old cluster. Those members retry lost nodes every seekEvery, and raft does so as often, so any that can reach the
// node will have done so by then.
const listenFirst = 3 * time.Second

// claimKept is how long bootstrap is suspended after a cluster member contacts this node's previous incarnation. Older
// releases retry lost nodes only every 15 s.
const claimKept = 20 * time.Second

// exchangesToAgree is the number of exchanges without agreement after which a warning is logged.
const exchangesToAgree = 10

// Errors returned by WaitForExpected.
var (
	// ErrNotBootstrapping means that the requested size does not match Config.Expect.
	ErrNotBootstrapping = errors.New("membership: this node is not configured to bootstrap a cluster of this size")
	// ErrClusterExists means that a cluster already exists and the caller should join it. The cluster may already list this
	// node, if the node crashed during bootstrap.
	ErrClusterExists = errors.New("membership: a cluster already exists")
)

// WaitForExpected blocks until n bootstrap nodes, including this one, agree on the initial members, and returns them
// sorted by ID. They are the n smallest IDs among the nodes with the same Config.Expect. Any other node waits until ctx
// is done or a cluster exists. Calls must not be concurrent.
//
// Agreement has two phases. A node votes, at most once, for a list that all nodes on it propose. The list is final once
// all of them have voted for it. Two overlapping lists therefore cannot both become final. DESIGN.md describes the
// other safeguards against bootstrapping twice.
func (g *Gossip) WaitForExpected(ctx context.Context, n int) ([]Member, error) {
	if n < 1 || n != g.config.Expect {
		return nil, fmt.Errorf("%w: %d, not %d", ErrNotBootstrapping, n, g.config.Expect)
	}
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	g.work.Go(func() { g.exchange(waiting) })
	for listening := g.began; ; {
		var listened <-chan time.Time
		// Compute how much longer to listen before voting.
		now := g.config.Clock.Now()
		if g.MissingSeed() != "" {
			listening = now // once the seed responds, it needs time to announce its cluster
		}
		left := g.config.BootstrapDelay - now.Sub(listening)
		if c := g.claim.Load(); c != nil {
			left = max(left, claimKept-now.Sub(c.at))
		}
		if left > 0 {
			listened = g.config.Clock.After(min(left, exchangeEvery))
		}
		members, plans, changed := g.table.snapshot()
		founders := bootstrapNodes(members, plans, n, g.config.Node.ID)
		mine := g.publisher.founding()
		mayVote := left <= 0 && g.RestoringNode() == ""
		if next := mine.next(founders, plans, g.config.BootstrapSettings, mayVote); next != mine {
			if next.vote != mine.vote {
				g.voted = founders
			}
			g.announce(next)
			continue
		}
		switch {
		case mine.isFinal(g.voted, plans):
			return g.voted, nil
		case otherClusterExists(mine, plans):
			return nil, ErrClusterExists
		}
		select {
		case <-changed:
		case <-listened:
		case <-ctx.Done():
			return nil, fmt.Errorf("membership: %d of %d founders: %w", len(founders), n, ctx.Err())
		case <-g.closed:
			return nil, ErrClosed
		}
	}
}

// SuspendBootstrap records that a cluster member has tried to contact a previous incarnation of this node, whose disk must be
// wiped or unmounted. The node does not bootstrap a new cluster while such attempts continue.
func (g *Gossip) SuspendBootstrap(by string) {
	g.claim.Store(&claim{by, g.config.Clock.Now()})
}

// claim is an attempt to contact this node's previous incarnation.
type claim struct {
	by string
	at time.Time
}

// SuspendedBy returns the node that recently tried to contact this node's previous incarnation, or "".
func (g *Gossip) SuspendedBy() string {
	if c := g.claim.Load(); c != nil && g.config.Clock.Now().Sub(c.at) < claimKept {
		return c.by
	}
	return ""
}

// exchange runs a full state exchange with each live node in turn until ctx is done. It logs a warning if the bootstrap
// nodes keep disagreeing.
func (g *Gossip) exchange(ctx context.Context) {
	for turn, differing := 0, 0; ; turn++ {
		select {
		case <-g.config.Clock.After(exchangeEvery):
		case <-ctx.Done():
			return
		case <-g.closed:
			return
		}
		members, plans, _ := g.table.snapshot()
		seen := map[uint64]bool{}
		for _, m := range bootstrapNodes(members, plans, g.config.Expect, g.config.Node.ID) {
			seen[plans[m.ID].seen] = true
		}
		if len(seen) < 2 || seen[0] { // they agree, or some do not see enough nodes yet
			differing = 0
		} else if differing++; differing == exchangesToAgree {
			g.config.Logger.Warn("the bootstrap nodes do not agree; start them all with the same settings", "here", g.config.BootstrapSettings)
		}
		others := slices.DeleteFunc(g.Members(), func(m Member) bool { return m.Liveness != Alive || m.ID == g.config.Node.ID })
		if len(others) > 0 {
			_, _ = g.list.Join([]string{others[turn%len(others)].Address}) // the next turn tries another node
		}
	}
}

// SetCluster advertises that this node belongs to a cluster, which stops others from bootstrapping one. Call it with 0
// once the control group is durable locally, and again with the cluster ID when that is known. Nodes with a different
// ID are rejected from then on.
func (g *Gossip) SetCluster(cluster uint64) {
	f := g.publisher.founding()
	f.founded, f.cluster = true, cluster
	g.announce(f)
}

// next returns this node's next bootstrap state: its proposed list and its vote. It does not vote if mayVote is false
// or a cluster already exists.
func (f bootstrapState) next(founders []Member, plans map[string]bootstrapState, terms string, mayVote bool) bootstrapState {
	f.seen = 0
	if uint64(len(founders)) == f.expect {
		f.seen = digest(founders, terms)
	}
	agreed := f.seen != 0 && mayVote && !otherClusterExists(f, plans)
	for _, m := range founders {
		agreed = agreed && plans[m.ID].seen == f.seen
	}
	if agreed && f.vote == 0 {
		f.vote = f.seen
	}
	return f
}

// isFinal reports whether this node's vote is final: all nodes on the list have cast it, or one has already bootstrapped
// with it.
func (f bootstrapState) isFinal(voted []Member, plans map[string]bootstrapState) bool {
	if f.vote == 0 {
		return false
	}
	all := !slices.ContainsFunc(voted, func(m Member) bool { return plans[m.ID].vote != f.vote })
	return all || founded(plans, func(vote uint64) bool { return vote == f.vote })
}

// otherClusterExists reports whether some node belongs to a cluster other than the one that this node proposes or voted
// for.
func otherClusterExists(f bootstrapState, plans map[string]bootstrapState) bool {
	return founded(plans, func(vote uint64) bool { return vote == 0 || vote != f.seen && vote != f.vote })
}

func founded(plans map[string]bootstrapState, by func(vote uint64) bool) bool {
	for _, plan := range plans {
		if plan.founded && by(plan.vote) {
			return true
		}
	}
	return false
}

// bootstrapNodes returns the first n live nodes that expect a cluster of n, or nil if self is not among them.
func bootstrapNodes(members []Member, plans map[string]bootstrapState, n int, self string) (founders []Member) {
	for _, m := range members { // sorted by ID
		if m.Liveness == Alive && plans[m.ID].expect == uint64(n) && len(founders) < n {
			founders = append(founders, m)
		}
	}
	if !slices.ContainsFunc(founders, func(m Member) bool { return m.ID == self }) {
		return nil
	}
	return founders
}

// digest hashes the nodes' identities and data centres with the bootstrap settings. It never returns 0.
func digest(founders []Member, terms string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(record.AppendBytes(nil, terms)) // never fails
	for _, m := range founders {
		_, _ = h.Write(record.AppendBytes(record.AppendBytes(record.AppendBytes(nil, m.ID), m.Incarnation), m.DataCentre))
	}
	return cmp.Or(h.Sum64(), 1)
}

// announce publishes the bootstrap state. A timeout is harmless because gossip retransmits it.
func (g *Gossip) announce(f bootstrapState) {
	g.publisher.change(func(c *nodeMeta) { c.founding = f })
	if err := g.list.UpdateNode(announceTimeout); err != nil {
		g.config.Logger.Debug("timed out announcing the bootstrap state", "error", err)
	}
}
