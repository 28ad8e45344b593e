package shard

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/consensus"
	"vertebra/consensus/condlock"
	"vertebra/consensus/transport"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Replica is this node's copy of one shard: its state, its place in the raft group, and what of it may be seen.
//
// An entry of the log passes through it like this:
//
//  1. raft stores it (WatchedLog); where there are read leases, touched notes the slots that it is about
//  2. once it is committed, machine.Apply writes it to the state, with others that wait
//  3. what the node keeps in memory of the state follows it, and Fed rises
//  4. expose raises V: on the leader as far as read leases allow, elsewhere as far as the leader has announced
//  5. readers and writers that wait for V go on, the other replicas are told, and the jobs and the indexer look at what is new
//
// Only the group's apply loop takes steps 2 and 3, and replaces the whole state (restore). Step 4 is taken again whenever
// what limits V may have changed.
//
// Of the replica's locks, life is taken first, and grants.mu and fills.mu before those of V and matches. No other is held
// while one of them is taken.
type Replica struct {
	Shard  *Shard
	Host   *Host
	ID     ShardID
	Server string // this node's raft server id
	Clock  *ClusterClock
	State  *storage.Shard
	// raft is nil until consensus.Open returned: entries may be applied before.
	raft atomic.Pointer[consensus.Group]
	// Link is the group's end of the transport; nil on a node that stands alone.
	Link atomic.Pointer[transport.Group]
	feeding
	Visible visibleIndex
	// Lease lets reads be answered here without asking.
	Lease lease
	asLeader
	asFollower
	indexed
	// restoring: the state is coming from another node.
	restoring atomic.Bool
	reshaping
	// Pace is what the watchdog looks at.
	Pace pace
	// Changes counts the mutations applied since the start.
	Changes atomic.Uint64
	// Jobs are what the node does for the shard while it leads it.
	Jobs Jobs
	// settings are what the node knows of the control group; nil in the replica of any other shard.
	settings settings
	// Recalls: the settings are read anew with the next entry, see followAnew.
	Recalls atomic.Bool

	// life is held to end the replica, which exposes nothing after that.
	life sync.RWMutex
	// Ctx ends, and work is over, when the replica is closed.
	Ctx  context.Context
	end  context.CancelFunc
	Work sync.WaitGroup
}

// feeding is step 3 of Replica.
type feeding struct {
	// Fed is the applied index up to which it is done. It trails the store's own for a moment, and for as long as a test holds Stall.
	Fed   atomic.Uint64
	Stall condlock.Mutex
}

// asLeader is what a replica knows of the others while it leads them.
type asLeader struct {
	Grants  leaseGrants // the read leases that they hold
	Matches matches     // what they have of the log
	Reports reports     // what they said is visible there
	fills   fills       // replicas that are being given the state
	// Transfers are those of leadership that failed.
	Transfers transfers
	// Origins is where the shard's writes came from, and led how many were proposed here.
	Origins origins
	Led     atomic.Uint64
	// eventsHeld is closed when mutations with events may be proposed again; nil while they may.
	eventsHeld atomic.Pointer[chan struct{}]
}

// asFollower is how a replica keeps up with its leader.
type asFollower struct {
	// announced is the highest V that a leader has told this node.
	announced atomic.Uint64
	// freshAt is when the question was sent whose answer V has reached; nil is never.
	freshAt atomic.Pointer[time.Time]
	// Current: it has once shown all that its leader showed. Until then, after its state
	// came from another node too, others answer in its place.
	Current atomic.Bool
	// met is whose log was last compared with what is applied here; nil before the first time.
	met atomic.Pointer[meeting]
	// Pulling: the leader is being asked for what is visible.
	Pulling atomic.Bool
	lag     lag
	headway headway // of catching up with the log
}

// reshaping is what a replica remembers of splits and merges.
type reshaping struct {
	// shownGeneration is that of the last one that has become visible here, and shownFrozen that the shard's freeze has.
	shownGeneration atomic.Uint32
	shownFrozen     atomic.Bool
	// wantsCopy: the replica has asked for another one's state, and has applied nothing since.
	wantsCopy atomic.Bool
}

// settings keep what a node holds in memory of the control group current. They are called where entries are applied.
type settings interface {
	FollowControl(applied *record.Mutation)
	// RecallControl reads everything anew.
	RecallControl(state *storage.Shard) error
}

// Group is the replica's raft group; nil until that is open.
func (r *Replica) Group() *consensus.Group { return r.raft.Load() }

// behindBy is how many entries a replica may be behind what its leader shows and still
// answer: waiting for that many takes less than asking a far one.
const behindBy = 4096

// behind reports whether others should answer in the replica's place.
func (r *Replica) behind() bool {
	if r.Link.Load() != nil && (r.Pace.IsStuck.Load() || r.lag.holds(r.Visible.Load(), r.Host.Clock.Base)) {
		return true
	}
	if !r.Current.Load() {
		return !r.Established()
	}
	return r.announced.Load() > r.Fed.Load()+behindBy
}

// Established reports whether this node leads the shard and has applied what
// earlier leaders acknowledged.
func (r *Replica) Established() bool {
	g := r.Group()
	return g != nil && g.Established()
}

// Tenure returns the term that this node leads the shard in and has established,
// with the index of its marker.
func (r *Replica) Tenure() (term, marker uint64, leading bool) {
	g := r.Group()
	if g == nil {
		return 0, 0, false
	}
	return g.Tenure()
}

// Expose raises V: to what is applied, if this node is the established leader of
// the present term and no read lease stands against it, and otherwise to what a leader announced, as far as that is applied
// here. The term is read after the applied index: a deposed leader that has become a follower
// of a later term must not expose that term's entries under its own.
//
// It is called from the apply loop, when leadership is established, and when no lease stands
// against what is applied any longer. So it exposes what is fed, and not what the
// store has applied: between the two, V would be raised over settings that the node does not heed yet.
func (r *Replica) Expose() {
	r.life.RLock()
	defer r.life.RUnlock()
	if r.Ctx.Err() != nil {
		return
	}
	to := r.Fed.Load()
	term, marker, leading := r.Tenure()
	if leading {
		raised, first := false, false
		if to, raised, first = r.RaiseAs(term, marker, to); raised {
			r.spread(term, marker, to)
		}
		if first { // the loops begin with a term when all before it is visible
			r.Jobs.Wake()
		}
	} else {
		to = min(to, r.announced.Load())
		r.Visible.raise(to)
	}
	if Asserts {
		Assert(r.Visible.Load() <= r.Fed.Load(), "V is raised to what is fed")
		Assert(r.Fed.Load() <= r.State.AppliedIndex(), "only what is applied is fed")
	}
	r.Host.Indexer.wake()
	Splitter{r}.showSplit(to)
	Merger{r}.showFrozen(to)
	r.Jobs.OnVisible(to)
}

// Announce is told the leader's visible index.
func (r *Replica) Announce(visible uint64) {
	for {
		have := r.announced.Load()
		if have >= visible {
			return
		}
		if r.announced.CompareAndSwap(have, visible) {
			r.Expose()
			return
		}
	}
}

// Freshened notes that the replica shows what its leader showed, and that what is visible
// now is at least what the leader showed to a question sent at a time.
func (r *Replica) Freshened(asked time.Time) {
	r.Current.Store(true)
	for {
		have := r.freshAt.Load()
		if have != nil && !have.Before(asked) || r.freshAt.CompareAndSwap(have, &asked) {
			return
		}
	}
}

// FromIndex turns the errors of index into this package's.
func FromIndex(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, index.ErrClosed):
		return ErrClosed
	case errors.Is(err, index.ErrFailed):
		return errors.Join(Retry(ErrUnavailable, time.Second), err)
	}
	return err
}

// fromConsensus turns the errors of consensus into this package's.
func fromConsensus(err error) error {
	var full *consensus.OverloadedError
	switch {
	case errors.Is(err, consensus.ErrOutcomeUnknown):
		return errors.Join(ErrOutcomeUnknown, err)
	case errors.As(err, &full):
		return Retry(ErrOverloaded, full.RetryAfter)
	case err == nil:
		return nil
	case errors.Is(err, consensus.ErrNotLeader):
		return ErrNotLeader
	case errors.Is(err, consensus.ErrTooLarge):
		return record.ErrTooLarge
	case errors.Is(err, consensus.ErrClosed):
		return ErrClosed
	}
	return errors.Join(Retry(ErrUnavailable, time.Second), err)
}

// Jobs is how a replica wakes its jobs, and what a search asks of them.
type Jobs interface {
	// Begin is called when the replica has joined its group.
	Begin()
	// Wake is called when leadership has changed.
	Wake()
	// OnApplied is called with what was applied and is not visible yet, OnVisible when V has risen.
	OnApplied(entries []storage.Entry, results [][]record.Result)
	OnVisible(visible uint64)
	// IsWhole reports whether all records of the shard have all postings and terms that searches of this build use.
	IsWhole(ctx context.Context) bool
	// HasPostings reports that of the postings alone.
	HasPostings(ctx context.Context) bool
	// IsMade reports whether the shard is whole, and all search records are made as by this build.
	IsMade(ctx context.Context) bool
	// ShowsBackfilled reports whether a backfill is done in a view of the shard.
	ShowsBackfilled(view *storage.View, name string) (bool, error)
}
