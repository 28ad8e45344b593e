package requests

import (
	"context"
	"errors"
	"fmt"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// Run runs the transaction until it has a final result.
func (d *Txn) Run(ctx context.Context) (base.TxnResult, error) {
	defer d.release()
	if !d.isConcurrent() || !d.tryEnter() {
		if err := d.queue(ctx); err != nil {
			return base.TxnResult{}, err
		}
	}
	attempt(ctx, d.Shard.Serving(), d)
	return d.retry(ctx)
}

func (d *Txn) isConcurrent() bool { return d.Concurrent || d.Subject.IsCollection() }

// tryEnter admits the transaction if that needs no waiting, and reports whether it did.
func (d *Txn) tryEnter() bool {
	q := d.Shard.Queue
	if d.isConcurrent() {
		if q.Admit() {
			d.admittedBy = q
		}
	} else if q.EnterFree(d.Subject) {
		d.admittedBy, d.queued = q, true
	}
	return d.admittedBy != nil
}

// queue waits until the transaction holds its subject on this node.
func (d *Txn) queue(ctx context.Context) error {
	if d.queued {
		return nil // possibly in a former shard's queue, which the preconditions make safe
	}
	d.release()
	if err := d.Shard.Enter(ctx, d.Subject); err != nil {
		return err
	}
	d.admittedBy, d.queued = d.Shard.Queue, true
	return nil
}

// release gives up the transaction's places on this node and at the leader.
func (d *Txn) release() {
	d.Shard.EndTurn(d.turn)
	if d.queued {
		d.admittedBy.Leave(d.Subject)
	} else if d.admittedBy != nil {
		d.admittedBy.Dismiss()
	}
	d.turn, d.admittedBy, d.queued = shard.Turn{}, nil, false
}

// ErrRetryTxn means that the transaction must be retried on a fresher view. Either its read set changed before it was
// applied, or it produced no mutation on a view that may have been stale.
var ErrRetryTxn = errors.New("cluster: retry the transaction")

// errUnconfirmed is the ErrRetryTxn of an attempt that produced no mutation, and so competed with no other writer.
var errUnconfirmed = fmt.Errorf("%w: its view may be stale", ErrRetryTxn)

// Txn is an optimistic transaction. It commits the result of a [base.TxnFunc] in these steps:
//
//  1. Wait in this node's queue for the subject. A concurrent transaction does that only after a conflict.
//  2. Open a view at the visible index.
//  3. If the request has a stored outcome, return it.
//  4. Run the function, which returns a mutation or an error.
//  5. Propose the mutation to the leader. Its preconditions are checked when it is applied.
//  6. Wait until the mutation is visible on the leader, or on a member in this data centre.
//
// An error from the function is returned only if the view was current. The leader establishes that by confirming its
// term after step 4. Another node repeats steps 2 to 4 on a linearizable view, which under a lease needs no message
// unless a pending entry writes something that the function reads.
//
// If the read set has changed, steps 2 to 6 are repeated on a linearizable view. Such a retry also takes a [shard.Turn] in the
// leader's queue; otherwise the node farthest from the leader could starve.
//
// Forwarding the whole request to the leader would cost the same round trip, and would require sending the request and
// the authenticated caller.
type Txn struct {
	Router  *Router
	Shard   *shard.Shard
	Subject record.Subject
	Request record.RequestID
	Rule    base.TxnFunc
	// Concurrent suits a transaction that rarely conflicts, which the queue would limit to one per log entry. It is
	// implied if the subject is a collection.
	Concurrent bool

	// res and err are the result of the last attempt, and proposal holds its mutation.
	res      base.TxnResult
	err      error
	proposal shard.Proposal
	// admittedBy counts the transaction against its limit. queued means that it also holds the subject there.
	admittedBy *shard.SubjectQueue
	queued     bool
	// fresh asks for a linearizable view. The first may be stale, which is safe because the mutation's preconditions
	// validate it, and which lets a follower commit in one round trip.
	fresh bool
	// turn is the transaction's place in the leader's queue, if any.
	turn shard.Turn
	// scope widens to the whole shard once a view has proved too narrow.
	scope scope
	// waited is set once opening a view has timed out.
	waited bool
	// ruleFirst postpones step 3, and omits it if applying the mutation will make the same check.
	ruleFirst bool
	// spread means that the last mutation writes several slots, all of which belonged to its view.
	spread bool
}

// attempt makes one attempt at transactions of one shard, and sets their results. They share a view, a message to the
// leader and a confirmation. local is the shard's serving replica or nil; a batch of several needs one.
func attempt(ctx context.Context, local *shard.Replica, batch ...*Txn) {
	first := batch[0]
	view, isCurrent, err := first.view(ctx, local)
	if err != nil {
		for _, d := range batch {
			d.res, d.err = base.TxnResult{}, err
		}
		return
	}
	proposals := evaluateAll(ctx, view, batch)
	if len(proposals) > 0 {
		first.Shard.ProposeAll(ctx, proposals, first.turn)
		first.turn = shard.Turn{} // the proposal released it
	}
	var asked, current bool
	for _, d := range batch {
		switch {
		case d.proposes():
			d.res, d.err = d.proposalResult()
		case d.res.Replay != nil, errors.Is(d.err, base.ErrMoved):
		default: // the transaction is a linearizable read
			if !asked {
				asked, current = true, isCurrent(ctx)
			}
			if !current {
				d.res, d.err = base.TxnResult{}, errUnconfirmed
			}
		}
	}
}

// evaluateAll evaluates the transactions, closes the view, and returns their proposals.
func evaluateAll(ctx context.Context, view *View, batch []*Txn) (proposals []*shard.Proposal) {
	defer view.Close() // after a panic, a leaked view would block the store's Close
	hint := prefetch.From(ctx)
	for _, d := range batch {
		d.ruleFirst = hint != nil && hint.RejectsRepeats
		command := &d.proposal.Command
		command.Mutation, d.res, d.err = d.Evaluate(view)
		command.Kind, command.Mutation.Subject = record.KindMutation, d.Subject
		if view.late && d.fresh {
			d.scope = scopeShard
		}
		if d.proposes() {
			proposals = append(proposals, &d.proposal)
		}
	}
	return proposals
}

// proposes reports whether the transaction's evaluation has produced a mutation.
func (d *Txn) proposes() bool { return d.err == nil && !d.proposal.Command.Mutation.IsZero() }

// view opens the transaction's view, and returns a function that reports whether the view was current.
func (d *Txn) view(ctx context.Context, local *shard.Replica) (view *View, isCurrent func(context.Context) bool, err error) {
	switch {
	case d.fresh:
		view, isCurrent, err = d.freshView(ctx)
	case local != nil:
		view, isCurrent, err = firstView(ctx, local)
	default:
		anyAge := freshness{Freshness: base.Freshness{Level: base.Positioned}}
		view, err = d.Router.viewIn(ctx, d.Shard, d.Subject, anyAge, &d.Request)
		isCurrent = func(context.Context) bool { return false }
	}
	switch {
	case errors.Is(err, storage.ErrDropped):
		err = errUnconfirmed // the replica was just removed; retry on another
	case errors.Is(err, base.ErrUnavailable) && !errors.Is(err, base.ErrMoved) && !d.waited && ctx.Err() == nil:
		d.waited, err = true, errUnconfirmed // a write waits longer than a read
	}
	return view, isCurrent, err
}

// freshView opens a linearizable view. Under a lease that holds only for the subject's slot, and no precondition checks
// what a rejection has read. A local view therefore refuses other subjects with pending writes. A remote one does not know
// them, so it counts as current only if the function stays within the slot.
func (d *Txn) freshView(ctx context.Context) (*View, func(context.Context) bool, error) {
	leads := d.Shard.LocalLeader() != nil // its jobs read more than a remote view offers
	f := freshness{Freshness: base.Freshness{Local: leads}, scope: d.scope}
	view, err := d.Router.viewIn(ctx, d.Shard, d.Subject, f, &d.Request)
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

// firstView opens a local view for a transaction's first attempt, and returns a function that reports whether the view
// was current.
func firstView(ctx context.Context, r *shard.Replica) (*View, func(context.Context) bool, error) {
	state, place, isCurrent, err := r.FirstView(ctx)
	if err != nil {
		return nil, nil, err
	}
	return &View{Reading: state, Place: place, Of: r}, isCurrent, nil
}

// Evaluate returns the request's stored outcome if there is one, and otherwise runs the transaction function on view. If
// there is no mutation, the result stands once the view is confirmed as current.
func (d *Txn) Evaluate(view *View) (mutation record.Mutation, res base.TxnResult, ruleErr error) {
	if !view.Holds(d.Subject) {
		return record.Mutation{}, base.TxnResult{}, base.ErrMoved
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
		markInherited(&mutation, view.Era())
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

// proposalResult converts the result of the proposal to the result of the transaction.
func (d *Txn) proposalResult() (base.TxnResult, error) {
	result, err := &d.proposal.Result, d.proposal.Err
	switch {
	case err == nil && result.Conflict != nil:
		return base.TxnResult{}, ErrRetryTxn
	case errors.Is(err, record.ErrMisplaced) && d.spread:
		return base.TxnResult{}, ErrRetryTxn // a split has since moved one of the other slots
	case err != nil:
		return base.TxnResult{}, err
	}
	at := base.LogPosition{Shard: d.Shard.ID, Generation: d.Shard.Generation(), Index: max(result.Index, result.ReplayIndex)}
	return base.TxnResult{Replay: result.Replay, Position: base.Position{}.With(at)}, nil
}
