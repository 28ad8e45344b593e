package shard

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

// decisionAttempts limits how often a transaction is retried after a conflict. Transactions on one subject queue on
// their node and, from the second attempt, at the leader. Further conflicts come only from another subject's mutation
// that writes the same record, or from one already in flight when the turn was granted.
const decisionAttempts = 16

// Bounds of the backoff for a transaction that conflicts despite queueing at the leader. The delay is random so that
// competing writers do not collide again.
const (
	againFirst = time.Millisecond
	againMost  = 64 * time.Millisecond
)

// Rule is a transaction function. It reads the view and returns the mutation to commit, or an error for the caller. It
// must be pure, because it may be called again with a later view. An empty mutation commits nothing.
type Rule = func(record.Reader) (record.Mutation, error)

// Decided is the result of a transaction.
type Decided struct {
	// Replay is the stored outcome if the request is a duplicate. The caller must then discard anything that the
	// transaction function computed.
	Replay *record.Outcome
	// Position is at or after the change, so a read at Position sees it.
	Position Position
}

// Decide runs a transaction on one of the shard's subjects. See [Table.Decide].
func (s *Shard) Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule Rule) (Decided, error) {
	if err := s.enter(ctx, subject); err != nil {
		return Decided{}, err
	}
	defer s.Queue.Leave(subject)
	d := &Decision{Shard: s, Subject: subject, Request: request, Rule: rule}
	decided, err := d.take(ctx, false)
	return d.Settle(ctx, decided, err)
}

// Settle retries the transaction until it has a final result. decided and err are the result of the first attempt.
func (d *Decision) Settle(ctx context.Context, decided Decided, err error) (Decided, error) {
	defer func() { d.Shard.endTurn(d.turn) }()
	wait, moved := againFirst, time.Time{}
	for attempt := 1; d.isOpen(ctx, err); attempt++ {
		if attempt == decisionAttempts {
			return Decided{}, d.failure(Retry(ErrContended, time.Second))
		}
		// The second attempt has a fresher view: most likely nobody is in the way.
		if errors.Is(err, ErrMoved) { // the decision keeps its place in the line where it began: its conditions keep it right
			d.Shard.endTurn(d.turn)
			d.turn, attempt = Turn{}, 0 // follow bounds these by time
			if d.Shard, err = d.Shard.follow(ctx, d.Subject, &moved); err != nil {
				return Decided{}, d.failure(err)
			}
		} else if attempt > 1 || !errors.Is(err, ErrAgain) {
			if errors.Is(err, ErrOutcomeUnknown) {
				wait = againMost // somebody has to be elected first
			}
			select {
			case <-d.Shard.Host.Clock.Base.After(rand.N(wait)):
				wait = min(2*wait, againMost)
			case <-ctx.Done():
				return Decided{}, d.failure(Retry(ErrContended, time.Second))
			}
		}
		d.TakeTurn(ctx)
		decided, err = d.take(ctx, true)
	}
	return decided, d.failure(err)
}

// isOpen reports whether a decision that came to err is to be taken again.
func (d *Decision) isOpen(ctx context.Context, err error) bool {
	return errors.Is(err, ErrAgain) || errors.Is(err, ErrMoved) || errors.Is(err, ErrOutcomeUnknown) && d.Remembered && ctx.Err() == nil
}

// DecideAside takes a decision beside the subject's line, and in it only when something was
// in the way: for decisions that hardly ever clash, of which the line would let one through
// with each entry of the log.
func (s *Shard) DecideAside(ctx context.Context, subject record.Subject, rule Rule) (Decided, error) {
	d := &Decision{Shard: s, Subject: subject, Rule: rule}
	decided, err := d.take(ctx, false)
	if errors.Is(err, ErrAgain) || errors.Is(err, ErrMoved) {
		return s.Decide(ctx, subject, record.RequestID{}, rule)
	}
	return decided, err
}

// enter waits in the subject's line.
func (s *Shard) enter(ctx context.Context, subject record.Subject) error {
	ctx, hop := s.Hop(ctx, hopQueue)
	err := s.Queue.Enter(ctx, subject)
	hop.End(err)
	return err
}

// ErrAgain: the decision has to be taken on a fresher view. What it read had changed
// by the time it was applied, or it came to a refusal on a view that may have been stale.
var ErrAgain = errors.New("cluster: decide again")

// Decision turns a rule into a committed change:
//
//  1. wait in this node's queue for the subject
//  2. open a view at V
//  3. if the request was answered before, return that outcome
//  4. run the rule, which returns a mutation or an error
//  5. propose the mutation to the shard's leader; its conditions are compared again when it is applied
//  6. wait until V has reached it there, then answer
//
// An error from the rule is returned only if the view was current: the leader proves its term after step 4. If a record that
// the rule read has changed in the meantime, steps 2 to 6 run again on a linearizable view. From the second attempt on the
// decision also waits in the leader's queue for the subject (turn); otherwise the node farthest from the leader might never
// succeed.
//
// Rejected: forwarding the call to the leader's node. It costs the same round trip, and the request and its verified caller
// would have to travel.
type Decision struct {
	Shard   *Shard
	Subject record.Subject
	Request record.RequestID
	Rule    Rule
	// turn is the place in the leader's line that this decision has.
	turn Turn
	// waited: there was no view to be had within the patience of a read.
	waited bool
	// Remembered: the last mutation is found again by its request.
	Remembered bool
	// spread: the last mutation writes several slots, all of which its view held.
	spread bool
	// unknown is the error of an attempt of which nobody knows what became.
	unknown error
}

// failure is what a decision that came to err is answered with: that nothing was changed is
// true of the last attempt, and perhaps not of an earlier one.
func (d *Decision) failure(err error) error {
	_, unchanged := errors.AsType[*RetryError](err)
	ended := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	if d.unknown != nil && (unchanged || ended || errors.Is(err, ErrClosed)) {
		return d.unknown
	}
	return err
}

// take reads, decides, proposes and waits, once.
//
// Where the shard is led elsewhere the first attempt is taken on what is visible
// here: a mutation proves itself by its conditions, and costs one round trip so. With
// fresh set the view is linearizable.
func (d *Decision) take(ctx context.Context, fresh bool) (Decided, error) {
	view, proof, err := d.view(ctx, fresh)
	if errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrMoved) && !d.waited && ctx.Err() == nil {
		d.waited = true // a write is not given up as soon as a read is
		return Decided{}, ErrAgain
	}
	if err != nil {
		return Decided{}, err
	}
	consulted := false
	defer func() {
		if !consulted { // the rule panicked: the store waits for its views when it closes
			view.Close()
		}
	}()
	mutation, decided, refusal := d.Consult(view)
	consulted = true
	view.Close()
	if !mutation.IsZero() && refusal == nil {
		result, err := d.Shard.Propose(ctx, d.command(mutation), d.turn)
		d.turn = Turn{} // it has ended
		return d.Made(result, err)
	}
	return d.unchanged(decided, refusal, func() bool { return proof(ctx) })
}

// unchanged is the answer of a decision that changes nothing, a linearizable read. That of
// a request which was answered before needs no proof.
func (d *Decision) unchanged(decided Decided, refusal error, proof func() bool) (Decided, error) {
	if decided.Replay == nil && !errors.Is(refusal, ErrMoved) && !proof() {
		return Decided{}, ErrAgain
	}
	return decided, refusal
}

// view opens what the rule is given, and says how a refusal on it is proved.
func (d *Decision) view(ctx context.Context, fresh bool) (*View, func(context.Context) bool, error) {
	if fresh {
		view, err := d.Shard.View(ctx, d.Subject, Freshness{}, &d.Request)
		return view, func(context.Context) bool { return true }, err
	}
	if r := d.Shard.Serving(); r != nil {
		view, proof, err := r.firstView(ctx)
		if errors.Is(err, storage.ErrDropped) {
			err = ErrAgain // it has just left the node: others have one
		}
		return view, proof, err
	}
	view, err := d.Shard.View(ctx, d.Subject, Freshness{Level: Positioned}, &d.Request)
	return view, func(context.Context) bool { return false }, err
}

// firstView is what the first attempt of a decision is taken on: what is visible here, with a
// proof, to be had later, that it was the latest.
func (r *Replica) firstView(ctx context.Context) (*View, func(context.Context) bool, error) {
	term, marker, leading := r.Tenure()
	view, err := r.View(ctx)
	// A term stands a moment before V is raised to its marker: a view from before that is an
	// earlier leader's, and proves nothing.
	leading = leading && err == nil && view.Place.Index >= marker
	return view, func(ctx context.Context) bool {
		if !leading {
			return false
		}
		// Leading the term now, nobody else has led since the view was taken. The proof may so come after the view;
		// another term's may not.
		now, err := r.ProveHere(ctx)
		return err == nil && now == term
	}, err
}

// Consult gives the rule the view, unless the request was answered before. Without a
// mutation decided is the answer, if it is proved.
func (d *Decision) Consult(view *View) (mutation record.Mutation, decided Decided, refusal error) {
	if !view.Holds(d.Subject) {
		return record.Mutation{}, Decided{}, ErrMoved
	}
	decided.Position = view.Position()
	if !d.Request.IsZero() {
		outcome, _, found, err := view.Reading.Outcome(d.Subject, d.Request)
		if err = view.failed(err); err != nil {
			return record.Mutation{}, Decided{}, view.refusal(err)
		}
		if found {
			decided.Replay = &outcome
			return record.Mutation{}, decided, nil
		}
	}
	version := d.Shard.Host.Places.Version()
	view.shares = version >= VersionSameDocument
	mutation, refusal = d.Rule(view)
	if refusal == nil && view.shares {
		refusal = view.shareDocuments(&mutation)
	}
	d.spread = view.spreads(d.Subject, &mutation)
	if version < VersionCovers {
		// Older nodes cannot read postings that cover. The rule's own writes stay as they are: it may have kept them.
		writes := slices.Clone(mutation.Writes)
		for i := range writes {
			writes[i].Postings = slices.Clone(writes[i].Postings)
			for j := range writes[i].Postings {
				writes[i].Postings[j].Covers = false
			}
		}
		mutation.Writes = writes
	}
	return mutation, decided, view.refusal(refusal)
}

// spreads reports whether a mutation writes beyond a subject's slot, and only what the view holds.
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

// refusal is what a rule came to on the view: nothing yet, if it could not read it.
func (v *View) refusal(err error) error {
	if v.late {
		return ErrAgain
	}
	return err
}

// command is what is proposed of a mutation.
func (d *Decision) command(mutation record.Mutation) record.Command {
	mutation.Subject = d.Subject
	d.Remembered = !mutation.Request.IsZero() && mutation.Request == d.Request
	return record.Command{Kind: record.KindMutation, Mutation: mutation}
}

// Made turns what became of the command into what became of the decision.
func (d *Decision) Made(result record.Result, err error) (Decided, error) {
	switch {
	case errors.Is(err, ErrOutcomeUnknown):
		d.unknown = err
		return Decided{}, err
	case errors.Is(err, ErrNotLeader), err == nil && result.Conflict != nil:
		return Decided{}, ErrAgain
	case errors.Is(err, storage.ErrMisplaced) && d.spread:
		return Decided{}, ErrAgain // a split has taken another slot than the subject's since the view
	case err != nil:
		return Decided{}, err
	}
	at := max(result.Index, result.ReplayIndex)
	return Decided{Replay: result.Replay, Position: Position{}.With(Place{d.Shard.ID, d.Shard.generation.Load(), at})}, nil
}
