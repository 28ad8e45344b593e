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

// maxFounders bounds Config.Expect.
const maxFounders = 255

// announceTimeout bounds the wait until a change of the card has gone out; gossip
// repeats it anyway.
const announceTimeout = time.Second

// exchangeEvery is how often a founder exchanges all that it knows with another one. Gossip
// loses packets on a busy machine, and memberlist by itself makes up for that only once or twice a
// minute, for each step of the founding.
const exchangeEvery = time.Second

// listenFirst is how long a founder listens before it votes. Each member of a living cluster looks for lost nodes
// every seekEvery, and raft's candidates and followers without a leader call them as often: a member that can reach a founder
// has done so by then. Founders that lost their disks know no other node, and may be given no addresses but their own.
const listenFirst = 3 * time.Second

// claimKept is how long a founder waits for gossip to find it after a node of a cluster has called for its
// former self. Older builds look for lost nodes every 15 s.
const claimKept = 20 * time.Second

// exchangesToAgree is after how many exchanges founders that see each other should have agreed.
const exchangesToAgree = 10

// The errors of founding.
var (
	// ErrNotFounding: this node's Config.Expect says that it founds no cluster of this size.
	ErrNotFounding = errors.New("membership: this node founds no cluster of this size")
	// ErrFounded: there is a cluster already. Ask it to be let in; it may have a place for
	// this node, which crashed while it was founded.
	ErrFounded = errors.New("membership: a cluster is there already")
)

// WaitForExpected waits until n founders, this one among them, see each other and have
// settled on one list, and returns it by id: the same on all of them. They are the n
// smallest ids of the nodes with the same Config.Expect; a node that is not among them
// waits until the context ends, or a node says that it belongs to a cluster. Call it
// from one goroutine at a time.
//
// Two steps keep two lists from both being settled on. A node votes for a list once
// all on it see just this list, and never for another; the list stands once all on it
// voted for it. Two lists that share a node cannot both stand. See DESIGN.md for what
// else prevents two foundings.
func (g *Gossip) WaitForExpected(ctx context.Context, n int) ([]Member, error) {
	if n < 1 || n != g.config.Expect {
		return nil, fmt.Errorf("%w: %d, not %d", ErrNotFounding, n, g.config.Expect)
	}
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	g.work.Go(func() { g.exchange(waiting) })
	for {
		var listened <-chan time.Time
		// For how long this node has yet to listen before it votes.
		now := g.config.Clock.Now()
		left := g.config.Listen - now.Sub(g.began)
		if c := g.claim.Load(); c != nil {
			left = max(left, claimKept-now.Sub(c.at))
		}
		if left > 0 {
			listened = g.config.Clock.After(left)
		}
		members, plans, changed := g.table.snapshot()
		founders := foundersOf(members, plans, n, g.config.Node.ID)
		mine := g.voice.founding()
		if next := mine.settle(founders, plans, g.config.Terms, left <= 0); next != mine {
			if next.vote != mine.vote {
				g.voted = founders
			}
			g.announce(next)
			continue
		}
		switch {
		case mine.stands(g.voted, plans):
			return g.voted, nil
		case foundedElsewhere(mine, plans):
			return nil, ErrFounded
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

// Claimed notes that a node of a cluster has called for this node's former self: its disk was emptied, or is not
// mounted. While that node lives, no other cluster may be formed here.
func (g *Gossip) Claimed(by string) {
	g.claim.Store(&claim{by, g.config.Clock.Now()})
}

// claim is a node's call for the former self of this one.
type claim struct {
	by string
	at time.Time
}

// Claimant returns the node that lately called for this node's former self, "" for none.
func (g *Gossip) Claimant() string {
	if c := g.claim.Load(); c != nil && g.config.Clock.Now().Sub(c.at) < claimKept {
		return c.by
	}
	return ""
}

// exchange tells and asks one live node after the other all that is known, until the
// context ends. It warns when that does not make founders agree.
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
		for _, m := range foundersOf(members, plans, g.config.Expect, g.config.Node.ID) {
			seen[plans[m.ID].seen] = true
		}
		if len(seen) < 2 || seen[0] { // unless all see their full number, and yet not the same list
			differing = 0
		} else if differing++; differing == exchangesToAgree {
			g.config.Logger.Warn("the nodes that are to form the cluster do not agree: each must be started with the same settings", "here", g.config.Terms)
		}
		others := slices.DeleteFunc(g.Members(), func(m Member) bool { return m.Liveness != Alive || m.ID == g.config.Node.ID })
		if len(others) > 0 {
			_, _ = g.list.Join([]string{others[turn%len(others)].Address}) // another one is next
		}
	}
}

// SetFounded tells the others that this node belongs to a cluster, so that nobody
// founds another. Call it when the control group is durable here, and again when the id
// of the cluster is known: until then that is 0. From then on nodes of other clusters are strangers.
func (g *Gossip) SetFounded(cluster uint64) {
	f := g.voice.founding()
	f.founded, f.cluster = true, cluster
	g.announce(f)
}

// settle returns what this node announces next: the founders that it sees, and its one vote. It does not vote while mayVote
// is false, nor where there is a cluster already.
func (f founding) settle(founders []Member, plans map[string]founding, terms string, mayVote bool) founding {
	f.seen = 0
	if uint64(len(founders)) == f.expect {
		f.seen = digest(founders, terms)
	}
	agreed := f.seen != 0 && mayVote && !foundedElsewhere(f, plans)
	for _, m := range founders {
		agreed = agreed && plans[m.ID].seen == f.seen
	}
	if agreed && f.vote == 0 {
		f.vote = f.seen
	}
	return f
}

// stands reports whether all have voted as this node has. One that has founded by that
// vote had seen so.
func (f founding) stands(voted []Member, plans map[string]founding) bool {
	if f.vote == 0 {
		return false
	}
	all := !slices.ContainsFunc(voted, func(m Member) bool { return plans[m.ID].vote != f.vote })
	return all || founded(plans, func(vote uint64) bool { return vote == f.vote })
}

// foundedElsewhere: a node belongs to a cluster that this one has not voted for and
// does not see the founders of.
func foundedElsewhere(f founding, plans map[string]founding) bool {
	return founded(plans, func(vote uint64) bool { return vote == 0 || vote != f.seen && vote != f.vote })
}

func founded(plans map[string]founding, by func(vote uint64) bool) bool {
	for _, plan := range plans {
		if plan.founded && by(plan.vote) {
			return true
		}
	}
	return false
}

// foundersOf lists the n smallest ids of the live nodes that found a cluster of n, if
// this one is among them.
func foundersOf(members []Member, plans map[string]founding, n int, self string) (founders []Member) {
	for _, m := range members { // by id
		if m.Liveness == Alive && plans[m.ID].expect == uint64(n) && len(founders) < n {
			founders = append(founders, m)
		}
	}
	if !slices.ContainsFunc(founders, func(m Member) bool { return m.ID == self }) {
		return nil
	}
	return founders
}

// digest is a number for a list of servers, where they stand and the terms on which they
// found a cluster; never 0.
func digest(founders []Member, terms string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(record.AppendBytes(nil, terms)) // never fails
	for _, m := range founders {
		_, _ = h.Write(record.AppendBytes(record.AppendBytes(record.AppendBytes(nil, m.ID), m.Incarnation), m.DataCentre))
	}
	return cmp.Or(h.Sum64(), 1)
}

// announce says how far the founding has come here. It is gossiped again and again, so
// that it was not sent in time does not matter.
func (g *Gossip) announce(f founding) {
	g.voice.change(func(c *card) { c.founding = f })
	if err := g.list.UpdateNode(announceTimeout); err != nil {
		g.config.Logger.Debug("founding announced late", "error", err)
	}
}
