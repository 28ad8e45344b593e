package consensus

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"vertebra/consensus/pacing"
	"vertebra/consensus/quorum"
)

// leadership determines when this node may serve reads as leader. Raft's own state becomes Leader too early for that,
// and stays so too long. The steps are:
//
//  1. Raft reports that it has won an election.
//  2. A marker, a command with no payloads, is committed and applied locally. Every write acknowledged by an earlier
//     leader is now applied, and the term is established.
//  3. OnLeadership is called, after which reads are admitted.
//  4. Each read confirms leadership by asking a majority of voters for their term.
//
// The marker is not a raft barrier, because the state machine never sees barriers and could not report its index.
type leadership struct {
	*proposer
	notify chan bool // leadership changes, in order; raft blocks if it is full
	tenure tenure    // written by followLeadership alone
	proofs proofs
}

// tenure is the term that this node has established. Every read asks for it, so reading it takes no lock.
type tenure struct{ state atomic.Pointer[tenureState] }

// tenureState is an immutable value of a tenure.
type tenureState struct {
	term      uint64 // 0: none
	marker    uint64 // log index of the term's marker
	announced bool   // OnLeadership has returned, so reads are admitted
	changed   chan struct{}
}

// set replaces the state and returns the previous term, or 0. It must be called once before any read.
func (t *tenure) set(term, marker uint64, announced bool) (before uint64) {
	was := t.state.Swap(&tenureState{term, marker, announced, make(chan struct{})})
	if was == nil {
		return 0
	}
	close(was.changed)
	return was.term
}

// announcement returns the term in which reads are admitted, or 0, and a channel that is closed when that changes.
func (t *tenure) announcement() (term uint64, changed <-chan struct{}) {
	now := t.state.Load()
	if !now.announced {
		return 0, now.changed
	}
	return now.term, now.changed
}

// followLeadership establishes each term that this node wins.
func (l *leadership) followLeadership() {
	for {
		select {
		case won := <-l.notify:
			l.resign()
			if won {
				l.establish()
			}
		case <-l.ctx.Done():
			l.resign()
			return
		}
	}
}

func (l *leadership) resign() {
	if before := l.tenure.set(0, 0, false); before != 0 && l.config.OnLeadership != nil {
		l.config.OnLeadership(false, before)
	}
}

// establish commits a marker, retrying while this node is the leader. It establishes the marker's term, even if the
// current term has since changed.
func (l *leadership) establish() {
	if observe := l.config.Observers.Elected; observe != nil {
		observe()
	}
	for l.IsLeader() && l.closedErr() == nil {
		began := l.config.Clock.Now()
		entry, err := l.replicate(appendEntry(nil, nil))
		if err != nil {
			l.config.Logger.Debug("marker not committed", "error", err)
			pacing.SleepOn(l.ctx, l.config.Clock, retryPause)
			continue
		}
		took := l.config.Clock.Now().Sub(began)
		l.queue.note(func(policy *sendPolicy) { policy.noteTerm(took) })
		l.tenure.set(entry.term, entry.index, false)
		l.config.Logger.Info("term established", "term", entry.term, "index", entry.index)
		if l.config.OnLeadership != nil {
			l.config.OnLeadership(true, entry.term)
		}
		l.tenure.set(entry.term, entry.index, true)
		return
	}
}

// Established reports whether this node has established its current term. To validate a value read from the state, read
// the value first.
func (l *leadership) Established() bool {
	_, _, ok := l.Tenure()
	return ok
}

// Tenure returns the established term and the index of its marker. The result ok is false unless that is the current
// term.
//
// All writes acknowledged in earlier terms precede the marker, so a read after ConfirmLeadership must use an index at or
// above it. Raising the visible index to AppliedIndex in OnLeadership ensures this.
func (l *leadership) Tenure() (term, marker uint64, ok bool) {
	t := l.tenure.state.Load()
	return t.term, t.marker, t.term != 0 && t.term == l.raft.CurrentTerm()
}

// AwaitLeadership blocks until this node has established a term, which a sole voter does soon after Open. It may return
// the context's error, [ErrClosed] or [ErrFailed].
func (l *leadership) AwaitLeadership(ctx context.Context) error {
	for {
		if err := l.closedErr(); err != nil {
			return err
		}
		term, changed := l.tenure.announcement()
		if term != 0 {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-l.ctx.Done():
		}
	}
}

// awaitTenure waits while this node leads and has not established its term yet.
func (l *leadership) awaitTenure(ctx context.Context) (uint64, error) {
	for {
		term, changed := l.tenure.announcement()
		if !l.IsLeader() || l.closedErr() != nil {
			return 0, l.notLeaderErr()
		}
		if term != 0 && term == l.raft.CurrentTerm() {
			return term, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, notConfirmed(ctx.Err())
		case <-l.ctx.Done():
			return 0, l.notLeaderErr()
		}
	}
}

// ConfirmLeadership confirms that this node was the leader at some instant after the call began, and returns the term. It
// requires that the term is established (see [leadership.Tenure]), and that a majority of voters, including this node, reported
// exactly that term after the call began. A later leader would first have needed a majority to persist a higher term.
//
// A sole voter sends no messages. Otherwise concurrent callers share rounds, and one that arrives while the maximum
// number of rounds is in flight joins the next.
//
// It may return [ErrNotLeader], [ErrNotConfirmed] or [ErrClosed].
func (l *leadership) ConfirmLeadership(ctx context.Context) (uint64, error) {
	term, err := l.awaitTenure(ctx)
	if err != nil {
		return 0, err
	}
	if l.IsSoleVoter() {
		return term, l.stillIn(term)
	}
	round := l.nextRound()
	if round == nil {
		return 0, l.notLeaderErr()
	}
	select {
	case <-round.done:
		return round.term, round.err
	case <-ctx.Done():
		return 0, notConfirmed(ctx.Err())
	}
}

// IsSoleVoter reports whether this node is the only voter, in which case ConfirmLeadership needs no round trip.
func (l *leadership) IsSoleVoter() bool {
	now := l.servers.load()
	return now.self && len(now.voters) == 1
}

func notConfirmed(cause error) error { return fmt.Errorf("%w: %w", ErrNotConfirmed, cause) }

// stillIn returns an error if the current term is no longer term. Having stepped down is harmless, because no other
// node can lead in the same term.
func (l *leadership) stillIn(term uint64) error {
	if l.raft.CurrentTerm() != term {
		return l.notLeaderErr()
	}
	return nil
}

// proofs batches concurrent ConfirmLeadership calls into rounds. A caller never joins a round that has sent its queries,
// because the responses could predate the call.
type proofs struct {
	mu      sync.Mutex
	next    *confirmRound // the round that callers join, or nil
	begun   bool          // next has a goroutine but has not sent its queries
	running int
	took    minLatency // duration of a round
	closed  bool
}

// confirmRound is one round of leadership confirmation. Its results are valid once done is closed.
type confirmRound struct {
	done chan struct{}
	term uint64
	err  error
}

// nextRound returns the round that will ask after this call began, nil when the group
// is closing.
func (l *leadership) nextRound() *confirmRound {
	p := &l.proofs
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	if p.next == nil {
		p.next = &confirmRound{done: make(chan struct{})}
	}
	// Overlapping rounds hide the latency of distant nodes. For nearby nodes, one round at a time is cheaper and nearly
	// as fast.
	most := 1
	if p.took == 0 || p.took.isFar() {
		most = l.config.Limits.ConfirmRounds
	}
	if !p.begun && p.running < most {
		l.beginRound()
	}
	return p.next
}

// beginRound starts the next round. The lock is held.
func (l *leadership) beginRound() {
	l.proofs.running++
	l.proofs.begun = true
	l.tasks.Go(l.runRound)
}

func (l *leadership) runRound() {
	// Yield, so that other runnable callers can join. A round costs each node more than a read does.
	runtime.Gosched()
	p := &l.proofs
	p.mu.Lock()
	round := p.next
	p.next, p.begun = nil, false
	p.mu.Unlock()
	began := l.config.Clock.Now()
	round.term, round.err = l.askMajority()
	took := l.config.Clock.Now().Sub(began)
	if observe := l.config.Observers.Confirm; observe != nil {
		observe(took, round.err == nil)
	}
	close(round.done)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.took = p.took.after(took)
	p.running--
	if p.next != nil && !p.begun {
		l.beginRound()
	}
}

// askMajority asks all other voters which term they are in, and returns as soon as a majority is in the one that this
// node has established. A higher term ends it: this node was deposed.
func (l *leadership) askMajority() (uint64, error) {
	term, _, ok := l.Tenure()
	if !ok {
		return 0, l.notLeaderErr()
	}
	return l.confirmTerm(term)
}

// confirmTerm is like askMajority, for a given term.
func (l *leadership) confirmTerm(term uint64) (uint64, error) {
	type response struct {
		term uint64
		err  error
	}
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	servers := l.servers.load()
	confirmation := quorum.ForLeader(servers.voterIDs, raft.ServerID(l.config.ServerID), term)
	responses := make(chan response, len(servers.voters))
	waiting := 0
	for _, v := range servers.voters {
		if !confirmation.NeedsTerm(v.ID) {
			continue
		}
		if l.config.Peers == nil {
			return 0, notConfirmed(errors.New("no way to ask other nodes"))
		}
		waiting++
		l.tasks.Go(func() {
			term, err := l.config.Peers.CurrentTerm(ctx, l.config.Group, string(v.ID), string(v.Address))
			responses <- response{term, err}
		})
	}
	timeout := l.config.Clock.After(l.config.ElectionTimeout)
	cause := errors.New("the others are in another term")
	for ; ; waiting-- {
		switch confirmation.Decide(l.raft.CurrentTerm()) {
		case quorum.Confirmed:
			return term, nil
		case quorum.Rejected:
			return 0, l.notLeaderErr()
		}
		if waiting == 0 {
			return 0, notConfirmed(fmt.Errorf("no majority of %d voters is in term %d: %w", len(servers.voters), term, cause))
		}
		select {
		case resp := <-responses:
			if resp.err != nil {
				cause = resp.err
			} else {
				confirmation.AddTerm(resp.term)
			}
		case <-timeout:
			return 0, notConfirmed(errors.New("no majority responded in time"))
		}
	}
}
