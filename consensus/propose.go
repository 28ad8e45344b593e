package consensus

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/pacing"
)

// retryPause is how long the group waits before it asks raft again during a transfer of leadership.
const retryPause = 10 * time.Millisecond

// ApplyResult describes an applied payload: its entry, its position in that entry, and the state machine's result.
type ApplyResult struct {
	Index, Term uint64
	Ordinal     int
	Result      any
	// Stages are nil unless Proposal.Measure asked for them.
	Stages *Stages
}

// proposer replicates proposals. Callers block in Propose, while goroutines called lanes each take a batch from the
// queue, propose it as one entry, and deliver the results.
type proposer struct {
	*core
	queue *proposalQueue
	watch stopwatch
}

// Propose replicates a payload, waits until it is applied locally, and returns the state machine's result. Concurrent
// calls may share an entry and are not ordered.
//
// If the payload was not proposed, the error is [ErrNotLeader], [ErrOverloaded], [ErrTooLarge], [ErrClosed],
// [ErrFailed] or the context's error. If it may still be applied, the error wraps [ErrOutcomeUnknown] and the cause.
func (p *proposer) Propose(ctx context.Context, proposal Proposal) (ApplyResult, error) {
	resp := p.ProposeAll(ctx, []Proposal{proposal})[0]
	return resp.ApplyResult, resp.Err
}

// ProposalResult is the result of one proposal in ProposeAll.
type ProposalResult struct {
	ApplyResult
	Err error
}

// ProposeAll is like Propose for several payloads. They usually share an entry, but neither that nor their order is
// guaranteed.
func (p *proposer) ProposeAll(ctx context.Context, proposals []Proposal) []ProposalResult {
	results := make([]ProposalResult, len(proposals))
	err := ctx.Err()
	if err == nil && !p.IsLeader() {
		err = p.notLeaderErr()
	}
	if err != nil {
		for i := range results {
			results[i].Err = err
		}
		return results
	}
	for i := range proposals {
		if proposals[i].Measure {
			proposals[i].arrivedAt = p.config.Clock.Now()
		}
	}
	waiters := p.queue.push(proposals, results)
	for i, waiter := range waiters {
		if waiter != nil {
			results[i].ApplyResult, results[i].Err = p.await(ctx, waiter)
		}
	}
	return results
}

// Repeat replicates a payload the given number of times, in separate pipelined entries. It advances the log index much
// faster than Propose, which batches. After an error, some of the entries may be in the log.
func (p *proposer) Repeat(proposal Proposal, times int) error {
	data := appendEntry(nil, []Proposal{proposal})
	for range times - 1 {
		p.raft.Apply(data, 0) // waiting for the last entry covers this one
	}
	_, err := p.replicate(data)
	return err
}

// await waits for a proposal's result. A proposal that is abandoned after it joined an entry may still commit, and its
// waiter is not recycled because a result may still arrive.
func (p *proposer) await(ctx context.Context, waiter *pending) (ApplyResult, error) {
	var cause error
	select {
	case a := <-waiter.done:
		p.queue.recycle(waiter)
		return a.applied, a.err
	case <-ctx.Done():
		cause = ctx.Err()
	case <-p.dead:
		cause = ErrClosed
	}
	if p.queue.withdraw(waiter) {
		p.queue.recycle(waiter)
		return ApplyResult{}, cause
	}
	select {
	case a := <-waiter.done:
		p.queue.recycle(waiter)
		return a.applied, a.err
	default:
		return ApplyResult{}, outcomeUnknown(cause)
	}
}

// runLane proposes a batch as one entry and delivers each proposal's result.
func (p *proposer) runLane() {
	pack := p.queue.take()
	if len(pack) == 0 {
		return
	}
	proposals := make([]Proposal, 0, len(pack))
	size := entryHeaderSize
	for _, waiter := range pack {
		proposals = append(proposals, waiter.proposal)
		size += waiter.proposal.size()
	}
	data := compressed(appendEntry(make([]byte, 0, size), proposals))
	taken, measured := p.watch.measure(pack)
	defer measured()
	began := p.config.Clock.Now()
	entry, err := p.replicate(data)
	took := p.config.Clock.Now().Sub(began)
	trip, known := p.config.majorityTrip(p.servers.load().voterIDs)
	p.queue.note(func(policy *sendPolicy) {
		policy.noteMajority(trip, known)
		policy.noteResult(took)
	})
	if observe := p.config.Observers.Batch; observe != nil {
		observe(took, len(pack), len(data))
	}
	for i, waiter := range pack {
		if err != nil {
			waiter.done <- response{err: err}
			continue
		}
		waiter.done <- response{applied: ApplyResult{entry.index, entry.term, i, entry.results[i], p.watch.stages(waiter.proposal, taken, entry)}}
	}
}

// replicate proposes an entry and waits until it is applied. It retries during a leadership transfer, when raft rejects
// entries but may remain leader.
//
// Only two of raft's errors guarantee that the entry is not in the log. After any other, even a failed write on the
// leader, a later leader may commit it.
func (p *proposer) replicate(data []byte) (*appliedEntry, error) {
	deadline := p.config.Clock.Now().Add(p.config.Limits.TransferWait)
	future := p.raft.Apply(data, 0)
	err := future.Error()
	for errors.Is(err, raft.ErrLeadershipTransferInProgress) && p.config.Clock.Now().Before(deadline) {
		if !pacing.SleepOn(p.ctx, p.config.Clock, retryPause) {
			return nil, p.notLeaderErr()
		}
		future = p.raft.Apply(data, 0)
		err = future.Error()
	}
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return nil, p.notLeaderErr()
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
