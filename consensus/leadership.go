package consensus

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
)

// leadership is what this node knows of its own leadership, which raft says too early and too long:
//
//  1. raft says that it has won a term
//  2. a marker, a command without payloads, is committed and applied here. Everything that any earlier leader
//     acknowledged is then applied here too, and the term is established
//  3. OnLeadership is told, and after that readers are let in
//  4. each proof asks a majority of the voters for their term
//
// The marker is a command and not a raft barrier, because the state machine never
// sees a barrier and so could never report its index.
type leadership struct {
	*proposer
	notify chan bool // raft tells of every change, in order, and waits when the channel is full
	tenure tenure    // written by followLeadership alone
	proofs proofs
}

// tenure is the term that this node has established. Every read asks for it, so reading it takes no lock.
type tenure struct{ state atomic.Pointer[tenureState] }

// tenureState is never changed.
type tenureState struct {
	term      uint64 // 0: none
	marker    uint64 // its index
	announced bool   // OnLeadership knows: readers may be let in
	changed   chan struct{}
}

// set returns the term that was established until now, 0 for none. The first call comes before the tenure is read.
func (t *tenure) set(term, marker uint64, announced bool) (before uint64) {
	was := t.state.Swap(&tenureState{term, marker, announced, make(chan struct{})})
	if was == nil {
		return 0
	}
	close(was.changed)
	return was.term
}

// announcement returns the term that readers may be let in to, 0 for none, and
// what is closed when that changes.
func (t *tenure) announcement() (term uint64, changed <-chan struct{}) {
	now := t.state.Load()
	if !now.announced {
		return 0, now.changed
	}
	return now.term, now.changed
}

// followLeadership establishes each term that raft says was won.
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

// establish commits a marker for as long as this node leads. The term that counts
// is the one in which the marker was committed, whatever has happened since.
func (l *leadership) establish() {
	for l.IsLeader() && l.over() == nil {
		entry, err := l.agree(appendEntry(nil, nil))
		if err != nil {
			l.config.Logger.Debug("marker not committed", "error", err)
			select {
			case <-l.config.Clock.After(retryPause):
			case <-l.ctx.Done():
			}
			continue
		}
		l.tenure.set(entry.term, entry.index, false)
		l.config.Logger.Info("term established", "term", entry.term, "index", entry.index)
		if l.config.OnLeadership != nil {
			l.config.OnLeadership(true, entry.term)
		}
		l.tenure.set(entry.term, entry.index, true)
		return
	}
}

// Established tells whether this node has established the term that it is in now.
// The term is read in the call: to use the answer for something applied, look that
// up before.
func (l *leadership) Established() bool {
	_, _, ok := l.Tenure()
	return ok
}

// Tenure returns the term that this node has established and the index of its
// marker there; ok is false when it has none or is in another term by now.
//
// What a read needs of it: everything acknowledged in earlier terms lies below the
// marker, so a reader after ProveLeader must read at or above it. A caller that raises what is
// visible to AppliedIndex in OnLeadership has done that.
func (l *leadership) Tenure() (term, marker uint64, ok bool) {
	t := l.tenure.state.Load()
	return t.term, t.marker, t.term != 0 && t.term == l.raft.CurrentTerm()
}

// AwaitLeadership returns when this node has established a term: soon after the
// start for a lone voter. It returns the context's error, ErrClosed or ErrFailed.
func (l *leadership) AwaitLeadership(ctx context.Context) error {
	for {
		if err := l.over(); err != nil {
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
		if !l.IsLeader() || l.over() != nil {
			return 0, l.refusal()
		}
		if term != 0 && term == l.raft.CurrentTerm() {
			return term, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, notProved(ctx.Err())
		case <-l.ctx.Done():
			return 0, l.refusal()
		}
	}
}

// ProveLeader returns the term of which this node was certainly the leader at a
// moment after the call began. Two things make it certain: the node has established
// the term (see Tenure), and a majority of the voters, itself included, was in
// exactly that term when asked after the call began. A later leader would have
// needed a majority to make a higher term durable first.
//
// With one voter it asks nobody. Otherwise callers share rounds: one that arrives
// when Limits.ProofRounds are under way joins the next.
//
// It returns ErrNotLeader, ErrNotProved when no majority answered in time, or
// ErrClosed.
func (l *leadership) ProveLeader(ctx context.Context) (uint64, error) {
	term, err := l.awaitTenure(ctx)
	if err != nil {
		return 0, err
	}
	if l.IsAlone() {
		return term, l.stillIn(term)
	}
	round := l.nextRound()
	if round == nil {
		return 0, l.refusal()
	}
	select {
	case <-round.done:
		return round.term, round.err
	case <-ctx.Done():
		return 0, notProved(ctx.Err())
	}
}

// IsAlone reports whether this node is the group's only voter: a proof of its
// leadership waits for no other.
func (l *leadership) IsAlone() bool {
	now := l.servers.load()
	return now.self && len(now.voters) == 1
}

func notProved(cause error) error { return fmt.Errorf("%w: %w", ErrNotProved, cause) }

// stillIn tells whether this node is in a term that it has established. It may have
// stepped down in it without a successor: then nobody else leads that term.
func (l *leadership) stillIn(term uint64) error {
	if l.raft.CurrentTerm() != term {
		return l.refusal()
	}
	return nil
}

// proofs lets concurrent callers share rounds. Nobody may use an answer to a
// question that was asked before it came, so a caller never joins a round that has
// begun to ask.
type proofs struct {
	mu      sync.Mutex
	next    *proofRound // gathers callers; nil when nobody waits
	begun   bool        // next has a sender, and callers that come before it is sent join it
	running int
	took    quickest // a round
	closed  bool
}

// proofRound is one round of asking; its results stand when done is closed.
type proofRound struct {
	done chan struct{}
	term uint64
	err  error
}

// nextRound returns the round that will ask after this call began, nil when the group
// is closing.
func (l *leadership) nextRound() *proofRound {
	p := &l.proofs
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	if p.next == nil {
		p.next = &proofRound{done: make(chan struct{})}
	}
	// More than one round spares callers a wait where nodes are far; where they are near one round for all waiting callers
	// costs less, and is soon over.
	most := 1
	if p.took == 0 || p.took.isFar() {
		most = l.config.Limits.ProofRounds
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
	// Every goroutine that is ready runs before the round asks, so that calls that came together share it: a round costs
	// each node more than a read does.
	runtime.Gosched()
	p := &l.proofs
	p.mu.Lock()
	round := p.next
	p.next, p.begun = nil, false
	p.mu.Unlock()
	began := l.config.Clock.Now()
	round.term, round.err = l.askMajority()
	took := l.config.Clock.Now().Sub(began)
	if tell := l.config.Observers.Proof; tell != nil {
		tell(took, round.err == nil)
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
		return 0, l.refusal()
	}
	type answer struct {
		term uint64
		err  error
	}
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	voters := l.servers.load().voters
	answers := make(chan answer, len(voters))
	needed, agreed, asked := len(voters)/2+1, 0, 0
	for _, v := range voters {
		switch {
		case string(v.ID) == l.config.ServerID:
			agreed++
			continue
		case l.config.Peers == nil:
			return 0, notProved(errors.New("no way to ask other nodes"))
		}
		asked++
		l.tasks.Go(func() {
			term, err := l.config.Peers.CurrentTerm(ctx, l.config.Group, string(v.ID), string(v.Address))
			answers <- answer{term, err}
		})
	}
	timeout := l.config.Clock.After(l.config.ElectionTimeout)
	last := errors.New("the others are in another term")
	for ; asked > 0 && agreed < needed; asked-- {
		select {
		case a := <-answers:
			switch {
			case a.err != nil:
				last = a.err
			case a.term > term:
				return 0, l.refusal()
			case a.term == term:
				agreed++
			}
		case <-timeout:
			return 0, notProved(errors.New("no majority answered in time"))
		}
	}
	if agreed < needed {
		return 0, notProved(fmt.Errorf("%d of %d voters in term %d: %w", agreed, len(voters), term, last))
	}
	return term, l.stillIn(term)
}
