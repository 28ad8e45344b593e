package consensus

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"
)

const (
	// lanes is how many entries can be under way at once where nodes are near.
	lanes = 2
	// maxFlying is how many can be where they are not.
	maxFlying = 16
)

// Applied is what became of a payload: the entry in which it was committed, its
// place among the entry's payloads, and what the state machine said.
type Applied struct {
	Index, Term uint64
	Ordinal     int
	Result      any
	// Stages are nil unless Proposal.Measure asked for them.
	Stages *Stages
}

// proposer has proposals agreed on. Callers wait in Propose; lanes take what waits in the queue, an entry each, and
// answer when that is applied.
type proposer struct {
	*core
	queue *proposalQueue
	watch stopwatch
}

// Propose has a payload committed and applied and returns the state machine's
// result. Concurrent callers share entries; there is no order between them. Safe
// for concurrent use.
//
// It returns ErrNotLeader, ErrOverloaded, ErrTooLarge, ErrClosed, ErrFailed or the
// context's error when nothing was proposed, and ErrOutcomeUnknown, wrapping the
// reason, when nobody can tell.
func (p *proposer) Propose(ctx context.Context, proposal Proposal) (Applied, error) {
	answer := p.ProposeAll(ctx, []Proposal{proposal})[0]
	return answer.Applied, answer.Err
}

// Answer is what Propose returns.
type Answer struct {
	Applied
	Err error
}

// ProposeAll is Propose for several payloads of one caller, who waits once and not for each.
// Nearly always they share an entry; nothing promises it, nor an order between them.
func (p *proposer) ProposeAll(ctx context.Context, proposals []Proposal) []Answer {
	answers := make([]Answer, len(proposals))
	err := ctx.Err()
	if err == nil && !p.IsLeader() {
		err = p.refusal()
	}
	if err != nil {
		for i := range answers {
			answers[i].Err = err
		}
		return answers
	}
	for i := range proposals {
		if proposals[i].Measure {
			proposals[i].came = p.config.Clock.Now()
		}
	}
	waiters := p.queue.push(proposals, answers)
	for i, waiter := range waiters {
		if waiter != nil {
			answers[i].Applied, answers[i].Err = p.await(ctx, waiter)
		}
	}
	return answers
}

// Repeat has a payload committed and applied in so many entries of its own, all under way at once: it raises the log index far
// faster than proposals do, which share entries. After an error some of them may be in the log.
func (p *proposer) Repeat(proposal Proposal, times int) error {
	data := appendEntry(nil, []Proposal{proposal})
	for range times - 1 {
		p.raft.Apply(data, 0) // the last one is applied behind it
	}
	_, err := p.agree(data)
	return err
}

// await returns what becomes of a proposal that waits or is under way. One that is given up after it was taken along may
// still be committed, and its waiter cannot be used again: an answer may yet come.
func (p *proposer) await(ctx context.Context, waiter *pending) (Applied, error) {
	var cause error
	select {
	case a := <-waiter.answer:
		p.queue.recycle(waiter)
		return a.applied, a.err
	case <-ctx.Done():
		cause = ctx.Err()
	case <-p.dead:
		cause = ErrClosed
	}
	if p.queue.withdraw(waiter) {
		p.queue.recycle(waiter)
		return Applied{}, cause
	}
	select {
	case a := <-waiter.answer:
		p.queue.recycle(waiter)
		return a.applied, a.err
	default:
		return Applied{}, outcomeUnknown(cause)
	}
}

// runLane sends one entry after the other.
func (p *proposer) runLane() {
	var pack []*pending
	var proposals []Proposal
	for {
		var ok bool
		if pack, ok = p.queue.take(pack[:0]); !ok {
			return
		}
		proposals = p.send(pack, proposals[:0])
		clear(pack)
		clear(proposals)
	}
}

// runBeside sends entries for as long as the lanes are not enough.
func (p *proposer) runBeside() {
	for {
		pack, ok := p.queue.takeBeside(nil)
		if !ok {
			return
		}
		p.send(pack, nil)
	}
}

// send proposes a pack as one entry and answers each of its proposals.
func (p *proposer) send(pack []*pending, proposals []Proposal) []Proposal {
	size := entryHeaderSize
	for _, waiter := range pack {
		proposals = append(proposals, waiter.proposal)
		size += waiter.proposal.size()
	}
	data := appendEntry(make([]byte, 0, size), proposals)
	if p.config.Compresses() {
		data = compressed(data)
	}
	taken, measured := p.watch.measure(pack)
	defer measured()
	began := p.config.Clock.Now()
	entry, err := p.agree(data)
	took := p.config.Clock.Now().Sub(began)
	p.queue.landed(len(pack), took)
	if tell := p.config.Observers.Pack; tell != nil {
		tell(took, len(pack), len(data))
	}
	for i, waiter := range pack {
		if err != nil {
			waiter.answer <- answer{err: err}
			continue
		}
		waiter.answer <- answer{applied: Applied{entry.index, entry.term, i, entry.results[i], p.watch.stages(waiter.proposal, taken, entry)}}
	}
	return proposals
}

// agree has one entry committed and applied. A transfer of leadership refuses
// entries for a moment without ending the leader's term: those are tried again.
//
// Only two of raft's errors say that the entry is not in the log; every other may
// leave it there for a later leader to commit, a failed write of the leader's own
// log included.
func (p *proposer) agree(data []byte) (*appliedEntry, error) {
	deadline := p.config.Clock.Now().Add(p.config.Limits.TransferWait)
	future := p.raft.Apply(data, 0)
	err := future.Error()
	for errors.Is(err, raft.ErrLeadershipTransferInProgress) && p.config.Clock.Now().Before(deadline) {
		select {
		case <-p.config.Clock.After(retryPause):
		case <-p.ctx.Done():
			return nil, p.refusal()
		}
		future = p.raft.Apply(data, 0)
		err = future.Error()
	}
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return nil, p.refusal()
	case err != nil:
		return nil, outcomeUnknown(err)
	}
	switch response := future.Response().(type) {
	case *appliedEntry:
		return response, nil
	case error:
		return nil, outcomeUnknown(response)
	default:
		return nil, outcomeUnknown(errors.New("consensus: entry committed but not applied here"))
	}
}
