package shard

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/storage/record"
)

// Table has the shards of a cluster, and the way from a subject to its own.
type Table struct {
	Host   *Host
	routes atomic.Pointer[routes]
	// learning is held while the routes are replaced.
	learning sync.Mutex
	watchers []chan struct{}
}

// ShardOf is the first hop of every request.
func (t *Table) ShardOf(subject record.Subject) *Shard { return t.routes.Load().shardOf(subject) }

// View returns the subject's shard as fresh as is asked for: from the replica here, and
// where there is none from the nearest. It returns ErrUnavailable when no leader can be
// proved in the context's time and ErrStale when no replica is fresh enough.
func (t *Table) View(ctx context.Context, subject record.Subject, f Freshness) (*View, error) {
	routes := t.routes.Load()
	s, f := routes.shardOf(subject), routes.fresh(f)
	var moved time.Time
	for {
		view, err := s.View(ctx, subject, f, nil)
		if !errors.Is(err, ErrMoved) {
			return view, err
		}
		if s, err = s.follow(ctx, subject, &moved); err != nil {
			return nil, err
		}
		f.Level = Linearizable
	}
}

// Decide takes a decision on a subject and makes it so, wherever it is led: the rule
// is given a view, its mutation is replicated, and Decide returns when it is
// visible. A rule's error is returned as it is, after the proof that the view it
// was taken on was the latest. A request that was answered before, with an outcome
// remembered under Mutation.Request, is answered with Replay and changes nothing; a
// zero request asks for no such look-up. Where the outcome of a request that is to be
// remembered gets lost with its leader, it is looked up and the decision taken again.
//
// Beside the rule's own errors it returns ErrOverloaded, ErrUnavailable, ErrReadOnly,
// ErrContended, ErrClosed, record.ErrTooLarge and the context's error, after which nothing was
// changed, and ErrOutcomeUnknown.
func (t *Table) Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule Rule) (decided Decided, err error) {
	s := t.ShardOf(subject)
	ctx, hop := s.Hop(ctx, hopDecide)
	defer func() { hop.End(err) }()
	// As Shard.Decide: one function less between a call and its rule.
	if err := s.enter(ctx, subject); err != nil {
		return Decided{}, err
	}
	defer s.Queue.Leave(subject)
	d := &Decision{Shard: s, Subject: subject, Request: request, Rule: rule}
	decided, err = d.take(ctx, false)
	return d.Settle(ctx, decided, err)
}

// DecideAll takes decisions that arrived together and answers each as Decide would. They are on
// different subjects, or have no order between them. What a decision costs beside its rule, they
// share for each shard: the view, the message to the leader, the wait for the log.
func (t *Table) DecideAll(ctx context.Context, asks []Ask) []Answer {
	answers := make([]Answer, len(asks))
	var first *Shard
	shards := map[*Shard][]*joined{}
	for i, ask := range asks {
		s := t.ShardOf(ask.Subject)
		if first == nil {
			first = s
		}
		d := Decision{Shard: s, Subject: ask.Subject, Request: ask.Request, Rule: ask.Rule}
		shards[s] = append(shards[s], &joined{Decision: d, answer: &answers[i]})
	}
	var others sync.WaitGroup
	for s, decisions := range shards {
		if s != first {
			others.Go(func() { s.decideAll(ctx, decisions) })
		}
	}
	if first != nil {
		first.decideAll(ctx, shards[first])
	}
	others.Wait()
	return answers
}

// AwaitControl returns when this node knows of the control group all that was acknowledged
// before the call.
func (t *Table) AwaitControl(ctx context.Context) error {
	control := t.Numbered(0).Held.Load()
	if control == nil || control.Group() == nil {
		return Retry(ErrUnavailable, 50*time.Millisecond)
	}
	return control.Prove(ctx)
}

// AtEach asks every shard at once, and says whether any said yes. If one is absorbed meanwhile, all are asked again.
func (t *Table) AtEach(ask func(*Shard) (bool, error)) (any bool, err error) {
	shards := t.Shards()
	yes, errs := make([]bool, len(shards)), make([]error, len(shards))
	var asking sync.WaitGroup
	for i, s := range shards {
		asking.Go(func() { yes[i], errs[i] = ask(s) })
	}
	asking.Wait()
	if slices.ContainsFunc(shards, (*Shard).IsRetired) {
		any, err = t.AtEach(ask)
		return any || slices.Contains(yes, true), err
	}
	return slices.Contains(yes, true), errors.Join(errs...)
}
