package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/consensus"
)

// transfers holds a replica's leadership transfers.
type transfers struct {
	// turn has capacity 1, and is full while raft works on a transfer.
	turn chan struct{}
	// kept is the placement version of the last [Replica.KeepLeadership]. The holder of the turn owns it.
	kept uint64

	mu     sync.Mutex
	failed map[string]time.Time // by target
}

// transferCooldown is how long a target is avoided after a failed leadership transfer.
const transferCooldown = 45 * time.Second

// Transfer transfers leadership to a voter, or to [Replica.Successor] if to is empty. Requests take turns, so if an
// operator and the planner make the same one, the second gets [base.ErrNotLeader].
func (r *Replica) Transfer(ctx context.Context, to string) error {
	return r.transfer(ctx, to, transferTerms{})
}

// TransferIfBetter is like [Replica.Transfer], but fails if a member would have a worse link to the new leader.
func (r *Replica) TransferIfBetter(ctx context.Context, to string) error {
	return r.transfer(ctx, to, transferTerms{optional: true})
}

// transferTerms are the further conditions of a transfer.
type transferTerms struct {
	// If set, planned is the version of the placement from which the transfer was planned.
	planned uint64
	// optional means that the leader could stay, so the transfer must leave no member with a worse link.
	optional bool
}

// KeepLeadership cancels the hand-overs that were planned before a version of the placement. It first waits for one that
// raft has begun, and returns [base.ErrNotLeader] if that has succeeded.
func (r *Replica) KeepLeadership(ctx context.Context, version uint64) error {
	all := &r.AsLeader.Transfers
	select {
	case all.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-all.turn }()
	all.kept = max(all.kept, version)
	if !r.Group().IsLeader() {
		return base.ErrNotLeader
	}
	return nil
}

// HandOver is like [Replica.Transfer], for a transfer that was planned from a version of the placement, or 0. It returns
// [base.ErrNotLeader] if [Replica.KeepLeadership] has cancelled it.
func (r *Replica) HandOver(ctx context.Context, to string, planned uint64) error {
	return r.transfer(ctx, to, transferTerms{planned: planned, optional: planned != 0})
}

// transfer is the only code that starts a raft transfer.
func (r *Replica) transfer(ctx context.Context, to string, terms transferTerms) error {
	g, all := r.Group(), &r.AsLeader.Transfers
	term := g.Term()
	if to == "" {
		to = string(r.Successor().ID)
	}
	select {
	case all.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	var checks errgroup.Group // each takes a round trip
	checks.Go(func() error { return r.checkTarget(ctx, to) })
	if terms.optional {
		checks.Go(func() error { return r.checkLinks(ctx, to) })
	}
	err := checks.Wait()
	cancelled := terms.planned != 0 && terms.planned < all.kept
	if cancelled || !g.IsLeader() || g.Term() != term {
		err = base.ErrNotLeader
	}
	if err != nil {
		<-all.turn
		return err
	}
	result := make(chan error, 1)
	go func() { // raft continues if the caller gives up, so the turn and the outcome do not depend on ctx
		err := g.Membership.Transfer(r.Ctx, to)
		if errors.Is(err, consensus.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			err = base.ErrNotLeader // raft has not tried
		} else if err != nil {
			all.Note(to, r.Clock.Base.Now())
		}
		<-all.turn
		result <- err
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkTarget rejects a target that is unreachable, has not caught up or has recently failed to take over.
//
// Such targets can also deadlock hashicorp/raft 1.8. Its leadershipTransfer signals the target's replication goroutine
// through a channel of capacity one. While that goroutine is waiting for an unreachable peer, the channel stays full,
// and a second transfer blocks forever. The node then rejects every proposal, even in later terms.
func (r *Replica) checkTarget(ctx context.Context, to string) error {
	server, err := placement.ParseServer(to)
	if err != nil {
		return fmt.Errorf("%w: no voter can take over leadership", base.ErrStep)
	}
	if !r.AsLeader.Transfers.May(to, r.Clock.Base.Now()) {
		return fmt.Errorf("%w: %s recently failed to take over leadership", base.ErrStep, server.Node)
	}
	var claim *CopyClaim // the target's last poll may be from before a restart, so ask it
	if _, connected := r.Host.Peers.RoundTrip(to); connected {
		claim = r.fetchClaim(ctx, raft.ServerID(to))
	}
	if claim == nil {
		return fmt.Errorf("%w: %s does not respond", base.ErrStep, server.Node)
	}
	has := r.AsLeader.Matches.In(r.Group().Term(), raft.ServerID(to))
	if claim.Behind || has+CaughtUpBy < r.Group().LastIndex() {
		return fmt.Errorf("%w: %s has not caught up", base.ErrStep, server.Node)
	}
	return nil
}

func (t *transfers) May(to string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, failed := t.failed[to]
	return !failed || now.Sub(at) >= transferCooldown
}

func (t *transfers) Note(to string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failed == nil {
		t.failed = map[string]time.Time{}
	}
	t.failed[to] = now
}

// CaughtUpBy is how many entries a replica may lack and still count as caught up. They fit in one append.
const CaughtUpBy = 64

// Successor returns the best target for a leadership transfer, or the zero Server if there is none. It picks the most
// up-to-date voter that is reachable and neither slow nor short of disk space. If this node cannot write at all, it
// falls back to a slow voter, since the shard would otherwise reject writes until that voter's quarantine ends. A node
// with a cut link falls back to a voter that only has a slow disk.
//
// A voter that has not reported to be caught up comes last. It is not excluded, because no voter can catch up with a
// leader that serves nothing. Equal voters take turns by term, so that two without state do not keep choosing each other.
func (r *Replica) Successor() (best raft.Server) {
	loads := r.Host.Peers.Loads()
	term := r.Group().Term()
	slowToo := r.IsStuck() && r.Host.Disk.Hangs() || r.Host.Disk.IsReadOnly()
	servers := r.Group().Membership.Members().Servers
	var bestRank []uint64
	for i := range uint64(len(servers)) {
		of := servers[(term+i)%uint64(len(servers))]
		server, err := placement.ParseServer(string(of.ID))
		if err != nil || of.Suffrage != raft.Voter || string(of.ID) == r.Server || !r.Host.Peers.Alive(server) {
			continue
		}
		load := loads[string(of.ID)]
		betterLinked := loads[r.Server].LinkCut && !load.LinkCut && !load.Stopping && !load.ClockBehind
		if _, connected := r.Host.Peers.RoundTrip(string(of.ID)); !connected || load.ReadOnly || load.Slow && !slowToo && !betterLinked {
			continue
		}
		var fitness uint64
		if r.AsLeader.Reports.CaughtUp(string(of.ID)) {
			fitness += 2
		}
		if !load.Slow {
			fitness++
		}
		rank := []uint64{fitness, r.AsLeader.Matches.In(term, of.ID)}
		if slices.Compare(rank, bestRank) > 0 {
			best, bestRank = of, rank
		}
	}
	return best
}
