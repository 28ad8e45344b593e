package requests

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// maxTxnAttempts limits how often a transaction is retried. Transactions on one subject queue on their node and, after a
// conflict, at the leader. Further conflicts come only from another subject's mutation that writes the same record, or
// from one already in flight when the turn was granted.
const maxTxnAttempts = 16

// Bounds of the backoff between attempts. The delay is random so that competing writers do not collide again.
const (
	minTxnBackoff = time.Millisecond
	maxTxnBackoff = 64 * time.Millisecond
)

// nextStep is what a transaction does after an attempt.
type nextStep uint8

const (
	stepFinish  nextStep = iota // return the attempt's result
	stepReread                  // run again on a current view
	stepQueue                   // wait for the competing writers, and run again
	stepRepeat                  // run again, although the attempt may have committed
	stepReroute                 // run again in the subject's new shard
)

// judgeAttempt returns the step that follows an attempt at a request, which produced m and ended with err.
func judgeAttempt(request record.RequestID, m *record.Mutation, err error) nextStep {
	switch {
	case errors.Is(err, base.ErrOutcomeUnknown):
		storesOutcome := !request.IsZero() && m.Request == request
		if storesOutcome || m.Repeatable {
			return stepRepeat
		}
	case errors.Is(err, base.ErrMoved):
		return stepReroute
	case errors.Is(err, errUnconfirmed):
		return stepReread
	case errors.Is(err, ErrRetryTxn):
		return stepQueue
	}
	return stepFinish
}

func (d *Txn) nextStep() nextStep {
	return judgeAttempt(d.Request, &d.proposal.Command.Mutation, d.err)
}

// retry continues after the first attempt, until the transaction has a final result.
func (d *Txn) retry(ctx context.Context) (base.TxnResult, error) {
	var unknown error
	var moved time.Time
	for attempts := 1; ; attempts++ {
		var err error
		switch step := d.nextStep(); step {
		case stepFinish:
			return d.res, finalError(d.err, unknown)
		case stepReroute:
			attempts = 0 // redirects are limited by time instead
			err = d.reroute(ctx, &moved)
		case stepRepeat:
			unknown = d.err
			fallthrough
		default:
			err = d.backOff(ctx, step, attempts)
		}
		if err != nil {
			return base.TxnResult{}, finalError(err, unknown)
		}
		d.fresh = true
		attempt(ctx, nil, d)
	}
}

// reroute moves the transaction to its subject's new shard. moved is as for [shard.Shard.Follow].
func (d *Txn) reroute(ctx context.Context, moved *time.Time) error {
	next, err := d.Shard.Follow(ctx, d.Subject, moved)
	if err != nil {
		return err
	}
	d.Shard.EndTurn(d.turn)
	d.Shard, d.turn = next, shard.Turn{}
	return nil
}

// backOff waits until the transaction may run again. The likely cause of a first conflict is a stale view rather than
// contention, and that of a first unknown outcome is a new leader, so those need no pause.
func (d *Txn) backOff(ctx context.Context, step nextStep, attempts int) error {
	if attempts >= maxTxnAttempts {
		return base.Retry(base.ErrContended, time.Second)
	}
	switch {
	case attempts == 1:
	case step == stepRepeat:
		d.Shard.Host.Pause(ctx, readtrace.Election, rand.N(maxTxnBackoff), nil)
	default:
		d.Shard.Host.Pause(ctx, readtrace.Conflict, rand.N(pacing.Backoff(minTxnBackoff, maxTxnBackoff, attempts-2)), nil)
	}
	if ctx.Err() != nil {
		return base.Retry(base.ErrUnavailable, time.Second)
	}
	if step != stepQueue {
		return nil
	}
	if err := d.queue(ctx); err != nil {
		return err
	}
	worthATurn := attempts > 1 || !hasSlowLeader(d.Shard)
	if worthATurn && d.turn == (shard.Turn{}) {
		d.turn = d.Shard.TakeTurn(ctx, d.Subject)
	}
	return nil
}

// hasSlowLeader reports whether the link to the shard's leader is unusually slow. One conflict is then not worth the round
// trip of a turn, because its likely cause is a single write of background work.
func hasSlowLeader(s *shard.Shard) bool {
	leader := s.Leader()
	if leader == "" || leader == s.Host.Server {
		return false
	}
	trip, _ := s.Host.Peers.RoundTrip(leader)
	return trip > leasepolicy.MaxRoundTrip && !s.Host.Peers.IsBusy(leader)
}

// finalError returns the error to report for err. If set, unknown is the error of an earlier attempt that may have
// committed, and replaces any error that implies that nothing changed.
func finalError(err, unknown error) error {
	_, unchanged := errors.AsType[*base.RetryError](err)
	ended := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || errors.Is(err, base.ErrClosed)
	if unknown != nil && (unchanged || ended) {
		return unknown
	}
	return err
}
