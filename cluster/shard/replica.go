package shard

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/indexer"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/reach"
	"vertebra/consensus"
	"vertebra/consensus/condlock"
	"vertebra/consensus/pacing"
	"vertebra/consensus/transport"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Replica is this node's copy of a shard: its state, its raft group and its visible index. The visible index is the
// highest log index that readers may see.
//
// A log entry goes through these steps:
//
//  1. Raft stores it (WatchedLog). If read leases are enabled, a [pending.List] holds it until step 4.
//  2. Once it is committed, machine.Apply writes it to the state as part of a batch.
//  3. In-memory state derived from it is updated, and the fed index advances.
//  4. [Replica.AdvanceVisible] advances the visible index: on the leader as far as leases allow, and on a follower as far as the
//     leader has announced.
//  5. Waiting readers and writers resume, and the other replicas, the jobs and the indexer are notified.
//
// Only the group's apply loop performs steps 2 and 3 or installs a snapshot. Step 4 is repeated whenever a limit on the
// visible index may have changed.
//
// The lock order is life, then Gate.mu, then the locks of Visible, Matches and the voter. No other lock is held
// while acquiring one of these.
type Replica struct {
	Shard  *Shard
	Host   *Host
	ID     base.ShardID
	Server string // this node's raft server id
	Clock  *ClusterClock
	State  *storage.Shard
	// raft is nil until consensus.Open returns. Entries may be applied before then.
	raft atomic.Pointer[consensus.Group]
	// link is the group's raft transport, or nil on a standalone node.
	link    atomic.Pointer[transport.Group]
	feed    feeding
	Visible visibleIndex
	// Lease allows linearizable reads without contacting other nodes.
	Lease      holder
	AsLeader   asLeader
	asFollower asFollower
	Indexing   indexer.Replica
	// copying is the progress of this replica's copy, and claims lists the members that are receiving one.
	copying copyProgress
	claims  copyClaims
	// absentLog is the log that this replica keeps for members that are away.
	absentLog absentLog
	reshaping reshaping
	// activity exposes the operations in progress to the watchdog.
	activity activity
	// changes counts the mutations applied since the start.
	changes atomic.Uint64
	// Jobs is the background work that runs while this replica is the leader.
	Jobs Jobs
	// settings is the node's cache of the control group's state. It is nil for data shards.
	settings settings
	// reloadPending requests a full reload of that cache when the next entry is applied.
	reloadPending atomic.Bool

	// life is write-locked to close the replica, after which the visible index never advances.
	life sync.RWMutex
	// Closing the replica cancels Ctx and waits for work.
	Ctx  context.Context
	end  context.CancelFunc
	work sync.WaitGroup
}

// feeding tracks step 3 in the description of [Replica].
type feeding struct {
	// fed is the index up to which in-memory state is current. It trails the store's applied index briefly, or for as
	// long as a test holds stall.
	fed atomic.Uint64
	// tables is empty except in the control group.
	tables tableWrites
	stall  condlock.Mutex
}

// asLeader is the state that a replica uses while it is the leader.
type asLeader struct {
	Gate    gate    // waits for the holders of read leases
	Matches matches // followers' match indexes
	Reports reports // followers' visible indexes
	// Transfers serialises leadership transfers, and records those that failed.
	Transfers transfers
	// aroundCut limits the transfers that go around a cut link.
	aroundCut reach.HandOver
	// control lets the leader vouch for premises.
	control controlSamples
	// Origins counts recent writes by data centre, and led counts the commands committed through this replica.
	Origins origins
	led     atomic.Uint64
	// eventsHeld is non-nil while mutations with events are paused, and is closed to resume them.
	eventsHeld atomic.Pointer[chan struct{}]
}

// asFollower is the state that a replica uses while it is a follower.
type asFollower struct {
	// announced is the highest index that a leader has let this replica show. Other replicas may not show it yet.
	announced atomic.Uint64
	// freshAt is the latest time whose acknowledged writes are all known to be visible locally, or nil.
	freshAt atomic.Pointer[lease.Instant]
	// current means that the replica has caught up with its leader since it started or installed a snapshot. Until
	// then, other replicas serve its reads.
	current atomic.Bool
	// goal is the announced index when a snapshot was last installed. Reaching a lower read index, such as one that was
	// requested before the transfer ended, does not make the replica current.
	goal atomic.Uint64
	// met is the leader against which the log was last checked for divergence, or nil.
	met atomic.Pointer[leaderTerm]
	// pulling is set while a poll of the leader is in flight.
	pulling atomic.Bool
	headway growthRate // growth rate of the leader's log
}

// markFresh records that the replica has caught up with the leader's visible index as of the time asked.
func (f *asFollower) markFresh(asked lease.Instant) {
	if !f.current.Load() {
		f.current.Store(true)
	}
	f.noteFreshAt(asked)
}

// noteFreshAt advances freshAt. It ignores a gain of under a millisecond, so that most reads write no shared memory.
func (f *asFollower) noteFreshAt(asked lease.Instant) {
	for {
		have := f.freshAt.Load()
		if have != nil && asked.Own.Sub(have.Own) < time.Millisecond || f.freshAt.CompareAndSwap(have, new(asked)) {
			return
		}
	}
}

// reshaping is a replica's state for splits and merges.
type reshaping struct {
	// shownGeneration is the generation of the last visible split or merge. shownFrozen is set once the shard's freeze
	// is visible.
	shownGeneration atomic.Uint32
	shownFrozen     atomic.Bool
	// wantsCopy means that the replica has requested a snapshot and applied nothing since.
	wantsCopy atomic.Bool
}

// settings is a node's in-memory cache of the control group's state. The apply loop calls its methods.
type settings interface {
	ApplyControl(applied *record.Mutation)
	// ReloadControl reloads the whole cache.
	ReloadControl(state *storage.Shard) error
}

// Group returns the replica's raft group, or nil if it is not open yet.
func (r *Replica) Group() *consensus.Group { return r.raft.Load() }

// IsStuck reports whether the replica is marked as stuck. Requests then go to other replicas.
func (r *Replica) IsStuck() bool { return r.activity.stuck.Load() }

// Established reports whether this node leads the shard and has applied all writes acknowledged by earlier leaders.
func (r *Replica) Established() bool {
	g := r.Group()
	return g != nil && g.Leadership.Established()
}

// Tenure reports whether this node is the established leader, with its term and the index of the term's marker entry.
func (r *Replica) Tenure() (term, marker uint64, leading bool) {
	g := r.Group()
	if g == nil {
		return 0, 0, false
	}
	return g.Leadership.Tenure()
}

// AdvanceVisible advances the visible index. An established leader advances it as far as read leases allow, and any other
// replica as far as the leader has announced. It is called after an apply, when leadership is established, and when a
// lease stops blocking.
//
// The upper bound is the fed index rather than the store's applied index, so that no setting becomes visible before the node
// enforces it. The term is read after that index, so that a deposed leader cannot expose a later term's entries under
// its old term.
func (r *Replica) AdvanceVisible() {
	r.life.RLock()
	defer r.life.RUnlock()
	if r.Ctx.Err() != nil {
		return
	}
	to := r.feed.fed.Load()
	term, marker, leading := r.Tenure()
	if leading {
		raised, first := false, false
		if to, raised, first = r.AsLeader.Gate.advance(term, marker, to); raised {
			r.spread(term, marker, to)
		}
		if first { // jobs start once all earlier terms are visible
			r.Jobs.Wake()
		}
		r.AsLeader.Gate.release()
	} else {
		to = min(to, r.asFollower.announced.Load())
		r.Visible.raise(to)
	}
	if Asserts {
		Assert(r.Visible.Load() <= r.feed.fed.Load(), "the visible index does not exceed the fed index")
		Assert(r.feed.fed.Load() <= r.State.AppliedIndex(), "the fed index does not exceed the applied index")
	}
	if r.Lease.pending != nil {
		r.Lease.pending.Release(r.Visible.Load())
	}
	r.Host.Workers.Indexer.Wake()
	r.showSplit(to)
	r.showFrozen(to)
	r.Jobs.OnVisible(to)
}

// Announce records a visible index received from the leader.
func (r *Replica) Announce(visible uint64) {
	for {
		have := r.asFollower.announced.Load()
		if have >= visible {
			return
		}
		if r.asFollower.announced.CompareAndSwap(have, visible) {
			r.AdvanceVisible()
			return
		}
	}
}

// NotifyCommit tells raft at once that the index which a leader has announced is committed, if the log reaches it.
func (r *Replica) NotifyCommit(from raft.ServerID, v transport.VisibleIndex) {
	if g := r.Group(); g != nil && g.CommitIndex() >= v.PrevIndex {
		return // a released entry is announced again when the leader shows it
	}
	if link := r.link.Load(); link != nil && !r.Lacks(v.PrevIndex) {
		link.Nudge(from, v)
	}
}

// AppliedMutations returns the number of mutations that the replica has applied since it was opened.
func (r *Replica) AppliedMutations() uint64 { return r.changes.Load() }

// CommittedAsLeader returns the number of commands that were committed through this replica since it was opened.
func (r *Replica) CommittedAsLeader() uint64 { return r.AsLeader.led.Load() }

// IsCurrent reports whether the replica has caught up with its leader since it started, installed a snapshot or was
// marked as stale.
func (r *Replica) IsCurrent() bool { return r.asFollower.current.Load() }

// MarkStale sends a follower's reads to other replicas until it has caught up with its leader again.
func (r *Replica) MarkStale() { r.asFollower.current.Store(false) }

// ReloadSettings waits until a replica of the control group is current, and then has its apply loop rebuild the node's
// cache of that group. It returns when the reload has begun or the replica closes.
func (r *Replica) ReloadSettings() {
	for !r.IsCurrent() {
		if !pacing.SleepOn(r.Ctx, r.Clock.Base, RefreshInterval) {
			return
		}
	}
	r.reloadPending.Store(true) // takes effect with the next entry; the marker below ensures that there is one
	for r.reloadPending.Load() && r.Ctx.Err() == nil {
		if _, err := r.Shard.Propose(r.Ctx, record.Command{Kind: record.KindMarker}); err != nil {
			r.Host.Log.Info("cannot reload the control group's records; will retry", "error", err)
		}
		pacing.SleepOn(r.Ctx, r.Clock.Base, RefreshInterval)
	}
}

// ReadsLocally reports whether the replica seems to serve linearizable reads without asking another node. It is a hint
// for choosing a replica, and no substitute for [Replica.Await].
func (r *Replica) ReadsLocally() bool { return r.Lease.SeemsValid() }

// IsSearchable reports whether the search index and its queue together cover the replica's records.
func (r *Replica) IsSearchable() bool { return r.Indexing.IsSearchable() }

// IsIndexed reports whether searches can use the index for this replica.
func (r *Replica) IsIndexed() bool { return r.Host.Workers.Indexer.Serves(&r.Indexing) }

// ErrNotIndexed means that the search needs an index that is being rebuilt or is far behind.
var ErrNotIndexed = fmt.Errorf("%w: its search index is behind", base.ErrNoReplica)

// FromIndex turns the errors of index and indexer into this package's.
func FromIndex(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, indexer.ErrBehind):
		return ErrNotIndexed
	case errors.Is(err, indexer.ErrReshaped):
		return base.ErrNoReplica
	case errors.Is(err, index.ErrClosed):
		return base.ErrClosed
	case errors.Is(err, index.ErrFailed):
		return errors.Join(base.Retry(base.ErrUnavailable, time.Second), err)
	}
	return err
}

// fromConsensus turns the errors of consensus into this package's.
func fromConsensus(err error) error {
	var full *consensus.OverloadedError
	switch {
	case errors.Is(err, consensus.ErrOutcomeUnknown):
		return errors.Join(base.ErrOutcomeUnknown, err)
	case errors.As(err, &full):
		return base.Retry(base.ErrOverloaded, full.RetryAfter)
	case err == nil:
		return nil
	case errors.Is(err, consensus.ErrNotLeader):
		return base.ErrNotLeader
	case errors.Is(err, consensus.ErrTooLarge):
		return record.ErrTooLarge
	case errors.Is(err, consensus.ErrClosed):
		return base.ErrClosed
	}
	return errors.Join(base.Retry(base.ErrUnavailable, time.Second), err)
}

// Jobs is a replica's interface to its background jobs. Searches also use it to check the progress of reindexing.
type Jobs interface {
	// Begin is called when the replica has joined its group.
	Begin()
	// Wake is called when leadership has changed.
	Wake()
	// OnApplied is called with entries that are applied but not yet visible. OnVisible is called when the visible index
	// advances.
	OnApplied(entries []storage.Entry, results [][]record.Result)
	OnVisible(visible uint64)
	// HasAllTerms reports whether every record has all the postings and terms that this release's searches use.
	HasAllTerms(ctx context.Context) bool
	// HasPostings is like HasAllTerms but considers only postings.
	HasPostings(ctx context.Context) bool
	// IsReindexed reports whether, in addition to HasAllTerms, every search record has this release's format.
	IsReindexed(ctx context.Context) bool
	// BackfilledAt reports whether the named backfill is complete in view.
	BackfilledAt(view *storage.View, name string) (bool, error)
}
