package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Group is the local replica of a raft group. It is safe for concurrent use.
//
// Its parts share the core, and each guards its own additional state:
//
//	proposer    batches proposals into entries and returns their results
//	leadership  establishes and confirms this node's leadership
//	membership  reads and changes the set of servers
//	history     detects divergence from the rest of the group
//	compactor   decides when and how far to compact the log
//	backlog     bounds a follower's unapplied entries in memory
//	term        tracks the persisted term
type Group struct {
	*core
	*proposer
	Leadership leadership
	Membership membership
	History    history
	Compactor  compactor
	backlog    backlog
	term       persistedTerm
	// erased is the state of an earlier replica, until this one has overtaken it.
	erased atomic.Pointer[electionState]
}

// Open starts a replica. It returns [ErrLogLost] if the log does not connect to the state, which means that
// acknowledged entries are missing and the replica must be rebuilt from another. If a restore was interrupted (see
// [RestorePending]), Open blocks to complete it, and returns [ErrNotRestored] on failure.
func Open(c Config) (*Group, error) {
	c = c.withDefaults()
	if err := c.validate(); err != nil {
		return nil, err
	}
	g := newGroup(c)
	if err := g.start(); err != nil {
		g.cancel()
		return nil, err
	}
	return g, nil
}

func newGroup(c Config) *Group {
	shared := &core{config: c, dead: make(chan struct{}), servers: latestConfiguration{self: c.ServerID}}
	shared.ctx, shared.cancel = context.WithCancel(context.Background())
	proposals := &proposer{core: shared, watch: stopwatch{now: c.Clock.Now}}
	proposals.queue = newProposalQueue(c.Limits, func() { shared.lanes.Go(proposals.runLane) })
	g := &Group{
		core:       shared,
		proposer:   proposals,
		Leadership: leadership{proposer: proposals, notify: make(chan bool, 64)},
		Membership: membership{shared},
		History:    history{core: shared},
		Compactor:  compactor{core: shared, due: make(chan struct{}, 1)},
		backlog:    backlog{core: shared, less: make(chan struct{}, 1)},
		term:       persistedTerm{lock: make(chan struct{}, 1)},
	}
	g.Leadership.tenure.set(0, 0, false)
	return g
}

func (g *Group) start() error {
	if err := g.openStores(); err != nil {
		return err
	}
	if err := errors.Join(g.reconcile(), g.History.loadCommitIndex()); err != nil {
		return err
	}
	if hook := g.config.LogHooks.OnOpen; hook != nil {
		last, err := g.logs.lastCommand()
		if err != nil {
			return err
		}
		hook(max(last, g.feed.applied.load()))
	}
	transport := g.config.Transport
	var alone *raft.InmemTransport // connected only to itself
	if transport == nil {
		var address raft.ServerAddress
		address, alone = raft.NewInmemTransport(raft.ServerAddress(g.config.Address))
		alone.Connect(address, alone)
		transport = alone
	}
	conf := g.config.raftConfig()
	conf.Logger = newRaftLogger(g.config.Logger, g.onQuorumLost)
	conf.NotifyCh = g.Leadership.notify
	if err := g.bootstrap(conf, transport); err != nil {
		return err
	}
	if err := g.startRaft(conf, transport); err != nil {
		return fmt.Errorf("consensus: starting raft: %w", err)
	}
	g.lanes.Go(g.Leadership.followLeadership)
	g.tasks.Go(g.Compactor.compactWhenDue)
	if alone != nil {
		g.tasks.Go(func() { g.campaignNow(alone) })
	}
	g.closeMu.Lock()
	defer g.closeMu.Unlock()
	g.stop = g.stopAfterFailure
	if g.failure != nil {
		go g.stop(g.failure)
	}
	return nil
}

// openStores opens raft's stores and wires up their callbacks.
func (g *Group) openStores() (err error) {
	c := &g.config
	if g.snapshots, err = openSnapshotStore(c.Log, &g.servers); err != nil {
		return err
	}
	if g.logs, err = openLogStore(c.Log, *c, g.snapshots.index, &g.servers); err != nil {
		return err
	}
	g.feed = &fsmAdapter{
		machine: c.Machine, note: &restoreMarker{log: c.Log}, clock: c.Clock, observe: c.Observers.Apply,
		fail: g.fail, through: g.backlog.applied, withdraw: g.snapshots.withdraw, follow: g.followSnapshot,
		firstState: c.InitialState, closing: g.ctx.Done(),
	}
	g.feed.applied.raise(c.Machine.AppliedIndex(), c.Machine.AppliedTerm())
	g.snapshots.logged = g.logs.has
	g.logs.beforeAppend, g.logs.onDurable = g.History.saveCommitIndex, g.feed.note.reached
	g.logs.observe = func(last uint64, entries, bytes int) (done func()) {
		began := c.Clock.Now()
		return func() {
			took := c.Clock.Now().Sub(began)
			g.queue.note(func(policy *sendPolicy) { policy.noteSync(took) })
			if hook := c.Observers.Fsync; hook != nil {
				hook(took, entries, bytes)
			}
			g.Compactor.count(entries, bytes)
			g.watch.appended(last)
		}
	}
	g.logs.compactionLimit, g.logs.committed = g.Compactor.compactionLimit, g.History.committed
	g.logs.onRead, g.logs.onFailure = g.backlog.admit, g.fail
	return nil
}

// startRaft creates the raft instance. NewRaft panics if it cannot read a log entry, before it starts any goroutine.
// The panic is converted to an error, so that the caller can record which file is corrupt.
func (g *Group) startRaft(conf *raft.Config, transport raft.Transport) (err error) {
	defer func() {
		if panicked := recover(); panicked != nil {
			cause, ok := panicked.(error)
			if !ok {
				cause = fmt.Errorf("%v", panicked)
			}
			if errors.Is(cause, raft.ErrLogNotFound) { // a gap in the log
				cause = fmt.Errorf("%w: %w", ErrLogLost, cause)
			}
			err = fmt.Errorf("reading the log: %w", cause)
		}
	}()
	stable, err := openVotes(g.config.Log, &g.term)
	if err != nil {
		return err
	}
	g.erased.Store(&stable.saved)
	g.raft, err = raft.NewRaft(conf, g.feed, g.logs, stable, g.snapshots, transport)
	g.running.Store(g.raft)
	return err
}

// reconcile checks that log, snapshot and state fit together, and finishes the
// installation of a snapshot that a crash interrupted: raft stores a snapshot
// before it restores it, and would not restore it again.
func (g *Group) reconcile() error {
	note := g.feed.note
	if err := note.recover(g.feed.applied.load()); err != nil {
		return err
	}
	snapshot := g.snapshots.newest.Load()
	end := g.logs.last
	if snapshot != nil {
		end = max(end, snapshot.Meta.Index)
		if err := g.feed.restore(snapshot.Data); err != nil {
			return err
		}
	}
	if applied := g.feed.applied.load(); applied > max(end, note.ahead.Load()) {
		return fmt.Errorf("%w: the state holds %d, the log ends at %d", ErrLogLost, applied, end)
	}
	if err := note.reached(end); err != nil {
		return err
	}
	if g.logs.first > g.snapshots.index()+1 {
		return fmt.Errorf("%w: the log begins at %d, the snapshot is at %d", ErrLogLost, g.logs.first, g.snapshots.index())
	}
	g.Compactor.entries = end - g.snapshots.index()
	return g.followSnapshot()
}

// followSnapshot makes the log fit the newest snapshot.
func (g *Group) followSnapshot() error {
	index, term := g.snapshots.last()
	if index == 0 {
		return nil
	}
	return g.logs.alignWithSnapshot(index, term)
}

// bootstrap writes the initial configuration to an empty log. Raft sets the term to 1 before appending it, and treats
// any nonzero term as already bootstrapped, so a crash in between would leave a group that never starts. The first vote
// is cast in term 2, so term 1 with an empty log identifies that case and is safe to reset.
func (g *Group) bootstrap(conf *raft.Config, transport raft.Transport) error {
	if g.config.Bootstrap == nil {
		return nil
	}
	stable := stableStore{g.config.Log}
	term, err := stable.GetUint64([]byte(raftCurrentTerm))
	if err != nil {
		return fmt.Errorf("consensus: reading the term: %w", err)
	}
	if term == 1 && g.logs.last == 0 && g.snapshots.index() == 0 {
		if err := stable.SetUint64([]byte(raftCurrentTerm), 0); err != nil {
			return fmt.Errorf("consensus: resetting the term: %w", err)
		}
	}
	err = raft.BootstrapCluster(conf, g.logs, stable, g.snapshots, transport, raft.Configuration{Servers: g.config.Bootstrap})
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("consensus: bootstrapping: %w", err)
	}
	return nil
}

// campaignNow makes a sole voter start an election immediately, by sending itself TimeoutNow, instead of waiting for a
// heartbeat timeout.
func (g *Group) campaignNow(t *raft.InmemTransport) {
	if !g.Leadership.IsSoleVoter() {
		return
	}
	id, address := raft.ServerID(g.config.ServerID), t.LocalAddr()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: t.EncodePeer(id, address)}
	if err := t.TimeoutNow(id, address, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{}); err != nil {
		g.config.Logger.Debug("standing for election after the timeout instead of at once", "error", err)
	}
}

// Close stops the replica. Proposals in flight complete, and queued ones fail with [ErrClosed]. It returns the
// context's error if raft does not stop in time. Once it returns nil, the log and state machine may be closed. Later
// calls wait for the first.
func (g *Group) Close(ctx context.Context) error {
	g.closeMu.Lock()
	first := g.closer == nil
	if first {
		g.closer = make(chan struct{})
	}
	done := g.closer
	g.closeMu.Unlock()
	if first {
		go g.shutDown(done)
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("consensus: closing: %w", ctx.Err())
	}
}

// shutDown waits for entries in flight before stopping raft, which abandons any futures left in its channels. After two
// election timeouts it forces them to complete: it closes the transport, so that the leader loses its majority and
// steps down, and it fails committed entries without applying them.
func (g *Group) shutDown(done chan struct{}) {
	g.queue.close(ErrClosed)
	g.cancel()
	g.Leadership.proofs.mu.Lock()
	g.Leadership.proofs.closed = true // only a round that already has waiters may still start
	g.Leadership.proofs.mu.Unlock()
	landed := make(chan struct{})
	go func() { g.lanes.Wait(); close(landed) }()
	select {
	case <-landed:
	case <-g.config.Clock.After(2 * g.config.ElectionTimeout):
		g.feed.over.Store(true)
	}
	// Close the transport first, because raft waits for its requests, even to unreachable peers.
	if t, ok := g.config.Transport.(raft.WithClose); ok {
		_ = t.Close()
	}
	<-landed
	if err := g.raft.Shutdown().Error(); err != nil {
		g.config.Logger.Warn("raft did not stop cleanly", "error", err)
	}
	close(g.dead)
	g.tasks.Wait()
	close(done)
}

func (g *Group) stopAfterFailure(err error) {
	g.config.Logger.Error("raft group failed; stopping this replica", "error", err)
	g.queue.close(err)
	if g.config.OnFailure != nil {
		g.config.OnFailure(err)
	}
	_ = g.Close(context.Background())
}
