package shard

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus/pacing"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// maxTxnAttempts limits how often a transaction is retried after a conflict. Transactions on one subject queue on
// their node and, from the second attempt, at the leader. Further conflicts come only from another subject's mutation
// that writes the same record, or from one already in flight when the turn was granted.
const maxTxnAttempts = 16

// Bounds of the backoff for a transaction that conflicts despite queueing at the leader. The delay is random so that
// competing writers do not collide again.
const (
	minTxnBackoff = time.Millisecond
	maxTxnBackoff = 64 * time.Millisecond
)

// TxnFunc is a transaction function. It reads the view and returns the mutation to commit, or an error for the caller. It
// must be pure, because it may be called again with a later view. An empty mutation commits nothing.
type TxnFunc = func(record.Reader) (record.Mutation, error)

// TxnResult is the result of a transaction.
type TxnResult struct {
	// Replay is the stored outcome if the request is a duplicate. The caller must then discard anything that the
	// transaction function computed.
	Replay *record.Outcome
	// Position is at or after the change, so a read at Position sees it.
	Position Position
}

// Update runs a transaction on one of the shard's subjects. See [Table.Update].
func (s *Shard) Update(ctx context.Context, subject record.Subject, request record.RequestID, rule TxnFunc) (TxnResult, error) {
	if err := s.enter(ctx, subject); err != nil {
		return TxnResult{}, err
	}
	defer s.Queue.Leave(subject)
	d := &Txn{Shard: s, Subject: subject, Request: request, Rule: rule}
	res, err := d.attempt(ctx, false)
	return d.RetryUntilFinal(ctx, res, err)
}

// RetryUntilFinal retries the transaction until it has a final result. res and err are the result of the first attempt.
func (d *Txn) RetryUntilFinal(ctx context.Context, res TxnResult, err error) (TxnResult, error) {
	defer func() { d.Shard.endTurn(d.turn) }()
	wait, moved := minTxnBackoff, time.Time{}
	for attempt := 1; d.shouldRetry(ctx, err); attempt++ {
		if attempt == maxTxnAttempts {
			return TxnResult{}, d.failure(Retry(ErrContended, time.Second))
		}
		// The first retry needs no backoff, since the likely cause is a stale view rather than contention.
		if errors.Is(err, ErrMoved) { // stay in the old shard's queue; the preconditions keep this safe
			d.Shard.endTurn(d.turn)
			d.turn, attempt = Turn{}, 0 // redirects are limited by time instead
			if d.Shard, err = d.Shard.follow(ctx, d.Subject, &moved); err != nil {
				return TxnResult{}, d.failure(err)
			}
		} else if attempt > 1 || !errors.Is(err, ErrRetryTxn) {
			cause := readtrace.Conflict
			if errors.Is(err, ErrOutcomeUnknown) {
				cause, wait = readtrace.Election, maxTxnBackoff
			}
			if !d.Shard.Host.pause(ctx, cause, rand.N(wait), nil) {
				return TxnResult{}, d.failure(Retry(ErrContended, time.Second))
			}
			wait = pacing.Double(wait, maxTxnBackoff)
		}
		if !errors.Is(err, errUnconfirmed) {
			d.TakeTurn(ctx)
		}
		res, err = d.attempt(ctx, true)
	}
	return res, d.failure(err)
}

// shouldRetry reports whether the transaction should be retried after err.
func (d *Txn) shouldRetry(ctx context.Context, err error) bool {
	return errors.Is(err, ErrRetryTxn) || errors.Is(err, ErrMoved) || errors.Is(err, ErrOutcomeUnknown) && d.Idempotent && ctx.Err() == nil
}

// UpdateUnqueued runs a transaction without entering the subject's queue, and queues only after a conflict. It suits
// transactions that rarely conflict, which the queue would limit to one per log entry.
func (s *Shard) UpdateUnqueued(ctx context.Context, subject record.Subject, rule TxnFunc) (TxnResult, error) {
	d := &Txn{Shard: s, Subject: subject, Rule: rule}
	res, err := d.attempt(ctx, false)
	if errors.Is(err, ErrRetryTxn) || errors.Is(err, ErrMoved) {
		return s.Update(ctx, subject, record.RequestID{}, rule)
	}
	return res, err
}

// enter waits in the subject's queue.
func (s *Shard) enter(ctx context.Context, subject record.Subject) error {
	ctx, hop := s.StartSpan(ctx, spanQueue)
	err := s.Queue.Enter(ctx, subject)
	hop.End(err)
	return err
}

// ErrRetryTxn means that the transaction must be retried on a fresher view. Either its read set changed before it was
// applied, or it produced no mutation on a view that may have been stale.
var ErrRetryTxn = errors.New("cluster: retry the transaction")

// errUnconfirmed is the ErrRetryTxn of an attempt that produced no mutation, and so competed with no other writer.
var errUnconfirmed = fmt.Errorf("%w: its view may be stale", ErrRetryTxn)

// Txn is an optimistic transaction. It commits the result of a [TxnFunc] in these steps:
//
//  1. Wait in this node's queue for the subject.
//  2. Open a view at the visible index.
//  3. If the request has a stored outcome, return it.
//  4. Run the function, which returns a mutation or an error.
//  5. Propose the mutation to the leader. Its preconditions are checked when it is applied.
//  6. Wait until the mutation is visible on the leader.
//
// An error from the function is returned only if the view was current. The leader establishes that by confirming its
// term after step 4. Another node repeats steps 2 to 4 on a linearizable view, which under a lease needs no message
// unless a pending entry writes something that the function reads.
//
// If the read set has changed, steps 2 to 6 are repeated on a linearizable view. Such a retry also takes a [Turn] in the
// leader's queue; otherwise the node farthest from the leader could starve.
//
// Forwarding the whole request to the leader would cost the same round trip, and would require sending the request and
// the authenticated caller.
type Txn struct {
	Shard   *Shard
	Subject record.Subject
	Request record.RequestID
	Rule    TxnFunc
	// turn is the transaction's place in the leader's queue, if any.
	turn Turn
	// scope widens to the whole shard once a view has proved too narrow.
	scope scope
	// waited is set once opening a view has timed out.
	waited bool
	// Idempotent means that the last mutation stores its outcome under Request, so that retrying it is safe.
	Idempotent bool
	// ruleFirst postpones step 3, and omits it if applying the mutation will make the same check.
	ruleFirst bool
	// spread means that the last mutation writes several slots, all of which belonged to its view.
	spread bool
	// unknown is the error of an earlier attempt whose outcome is unknown.
	unknown error
}

// failure returns the error to report for err. An error that implies that nothing changed is replaced if an earlier
// attempt may have committed.
func (d *Txn) failure(err error) error {
	_, unchanged := errors.AsType[*RetryError](err)
	ended := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	if d.unknown != nil && (unchanged || ended || errors.Is(err, ErrClosed)) {
		return d.unknown
	}
	return err
}

// attempt makes one attempt at the transaction.
//
// If fresh is set, the view is linearizable. Otherwise it may be stale, which is safe because the mutation's
// preconditions validate it, and which lets a follower commit in one round trip.
func (d *Txn) attempt(ctx context.Context, fresh bool) (TxnResult, error) {
	view, proof, err := d.view(ctx, fresh)
	if errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrMoved) && !d.waited && ctx.Err() == nil {
		d.waited = true // a write waits longer than a read
		return TxnResult{}, ErrRetryTxn
	}
	if err != nil {
		return TxnResult{}, err
	}
	consulted := false
	defer func() {
		if !consulted { // after a panic, a leaked view would block the store's Close
			view.Close()
		}
	}()
	hint := prefetch.From(ctx)
	d.ruleFirst = hint != nil && hint.RejectsRepeats
	mutation, res, ruleErr := d.Evaluate(view)
	consulted = true
	view.Close()
	if view.late && fresh {
		d.scope = scopeShard
	}
	if !mutation.IsZero() && ruleErr == nil {
		result, err := d.Shard.Propose(ctx, d.command(mutation), d.turn)
		d.turn = Turn{} // the proposal released it
		return d.ProposalResult(result, err)
	}
	return d.finishReadOnly(res, ruleErr, func() bool { return proof(ctx) })
}

// finishReadOnly completes a transaction that produced no mutation. This is a linearizable read, so the view must be
// confirmed as current unless the result is a replayed outcome.
func (d *Txn) finishReadOnly(res TxnResult, ruleErr error, proof func() bool) (TxnResult, error) {
	if res.Replay == nil && !errors.Is(ruleErr, ErrMoved) && !proof() {
		return TxnResult{}, errUnconfirmed
	}
	return res, ruleErr
}

// view opens the transaction's view, and returns a function that reports whether the view was current.
func (d *Txn) view(ctx context.Context, fresh bool) (*View, func(context.Context) bool, error) {
	if fresh {
		return d.freshView(ctx)
	}
	if r := d.Shard.Serving(); r != nil {
		view, proof, err := r.firstView(ctx)
		if errors.Is(err, storage.ErrDropped) {
			err = ErrRetryTxn // the replica was just removed; retry on another
		}
		return view, proof, err
	}
	view, err := d.Shard.View(ctx, d.Subject, Freshness{Level: Positioned}, &d.Request)
	return view, func(context.Context) bool { return false }, err
}

// freshView opens a linearizable view. Under a lease that holds only for the subject's slot, and no precondition checks
// what a rejection has read. A local view therefore refuses other subjects with pending writes. A remote one does not know
// them, so it counts as current only if the function stays within the slot.
func (d *Txn) freshView(ctx context.Context) (*View, func(context.Context) bool, error) {
	view, err := d.Shard.View(ctx, d.Subject, Freshness{scope: d.scope}, &d.Request)
	if err != nil {
		return nil, nil, err
	}
	view.guarded = true
	strayed := false
	if view.Of == nil && d.scope != scopeShard {
		view.onRead = func(subject record.Subject) { strayed = strayed || subject.Slot() != d.Subject.Slot() }
	}
	return view, func(context.Context) bool {
		if strayed {
			d.scope = scopeShard
		}
		return !strayed
	}, nil
}

// firstView opens a local view for a transaction's first attempt. The returned function confirms afterwards that the
// view was current.
func (r *Replica) firstView(ctx context.Context) (*View, func(context.Context) bool, error) {
	term, marker, leading := r.Tenure()
	view, err := r.View(ctx)
	// A term is established just before the visible index reaches its marker. A view from that gap may lack writes that
	// the previous leader acknowledged.
	leading = leading && err == nil && view.Place.Index >= marker
	return view, func(ctx context.Context) bool {
		if !leading {
			return false
		}
		// If this node still leads the same term, no other node has led since the view was opened. Confirming a later
		// term would not show that.
		now, err := r.ConfirmLeadership(ctx)
		return err == nil && now == term
	}, err
}

// Evaluate returns the request's stored outcome if there is one, and otherwise runs the transaction function on view. If
// there is no mutation, the result stands once the view is confirmed as current.
func (d *Txn) Evaluate(view *View) (mutation record.Mutation, res TxnResult, ruleErr error) {
	if !view.Holds(d.Subject) {
		return record.Mutation{}, TxnResult{}, ErrMoved
	}
	res.Position = view.Position()
	if !d.ruleFirst {
		if res.Replay, ruleErr = d.storedOutcome(view); res.Replay != nil || ruleErr != nil {
			return record.Mutation{}, res, ruleErr
		}
	}
	view.shares = true
	mutation, ruleErr = d.Rule(view)
	if d.ruleFirst && (ruleErr != nil || mutation.IsZero() || mutation.Request != d.Request) {
		var err error
		if res.Replay, err = d.storedOutcome(view); res.Replay != nil || err != nil {
			return record.Mutation{}, res, err
		}
	}
	if ruleErr == nil {
		ruleErr = view.shareDocuments(&mutation)
	}
	d.spread = view.spreads(d.Subject, &mutation)
	storage.CompressWrites(&mutation)
	if ruleErr == nil {
		ruleErr = storage.CompressMessages(&mutation, view)
	}
	return mutation, res, view.retryIfUnreadable(ruleErr)
}

// storedOutcome returns the outcome of the request, or nil if the view has none.
func (d *Txn) storedOutcome(view *View) (*record.Outcome, error) {
	if d.Request.IsZero() {
		return nil, nil
	}
	outcome, _, found, err := view.Reading.Outcome(d.Subject, d.Request)
	if err = view.readError(err); err != nil {
		return nil, view.retryIfUnreadable(err)
	}
	if !found {
		return nil, nil
	}
	stored := outcome // only a repeat allocates
	return &stored, nil
}

// spreads reports whether m writes outside the subject's slot but only within the view's slots.
func (v *View) spreads(subject record.Subject, m *record.Mutation) (spread bool) {
	for i := range m.Writes {
		if other := m.Writes[i].Key.Subject; other != subject && other.Slot() != subject.Slot() {
			if spread = v.Holds(other); !spread {
				break
			}
		}
	}
	return spread
}

// retryIfUnreadable returns err, or ErrRetryTxn if the view became unreadable while in use.
func (v *View) retryIfUnreadable(err error) error {
	if v.late {
		return ErrRetryTxn
	}
	return err
}

// command wraps a mutation for proposal.
func (d *Txn) command(mutation record.Mutation) record.Command {
	mutation.Subject = d.Subject
	d.Idempotent = !mutation.Request.IsZero() && mutation.Request == d.Request
	return record.Command{Kind: record.KindMutation, Mutation: mutation}
}

// ProposalResult converts the result of a proposal to the result of the transaction.
func (d *Txn) ProposalResult(result record.Result, err error) (TxnResult, error) {
	switch {
	case errors.Is(err, ErrOutcomeUnknown):
		d.unknown = err
		return TxnResult{}, err
	case errors.Is(err, ErrNotLeader), err == nil && result.Conflict != nil:
		return TxnResult{}, ErrRetryTxn
	case errors.Is(err, storage.ErrMisplaced) && d.spread:
		return TxnResult{}, ErrRetryTxn // a split has since moved one of the other slots
	case err != nil:
		return TxnResult{}, err
	}
	at := max(result.Index, result.ReplayIndex)
	return TxnResult{Replay: result.Replay, Position: Position{}.With(LogPosition{d.Shard.ID, d.Shard.generation.Load(), at})}, nil
}
