package shard

import (
	"context"
	"sync"

	"vertebra/storage/record"
)

// Ask holds the arguments of one transaction in a batch.
type Ask struct {
	Subject record.Subject
	Request record.RequestID
	Rule    Rule
}

// Answer holds the result of one transaction in a batch.
type Answer struct {
	Decided
	Err error
}

// joined is a transaction whose first attempt is part of a batch.
type joined struct {
	Decision
	answer   *Answer
	mutation record.Mutation
}

// decideAll runs transactions on one shard as a batch. A transaction runs individually instead if its subject is busy
// or it needs a retry.
func (s *Shard) decideAll(ctx context.Context, decisions []*joined) {
	ctx, hop := s.Hop(ctx, hopDecide)
	defer hop.End(nil)
	var alone sync.WaitGroup
	defer alone.Wait()
	together := make([]*joined, 0, len(decisions))
	r := s.Serving()
	for _, d := range decisions {
		if r != nil && s.Queue.enterFree(d.Subject) {
			together = append(together, d)
			continue
		}
		alone.Go(func() { d.answer.Decided, d.answer.Err = s.Decide(ctx, d.Subject, d.Request, d.Rule) })
	}
	if len(together) == 0 {
		return
	}
	s.takeAll(ctx, r, together)
	for _, d := range together {
		if !d.isOpen(ctx, d.answer.Err) {
			s.Queue.Leave(d.Subject)
			continue
		}
		alone.Go(func() {
			defer s.Queue.Leave(d.Subject)
			d.answer.Decided, d.answer.Err = d.Settle(ctx, d.answer.Decided, d.answer.Err)
		})
	}
}

// takeAll makes the first attempt for a batch. The transactions share one view, one proposal and, if read-only, one
// leadership confirmation.
func (s *Shard) takeAll(ctx context.Context, r *Replica, decisions []*joined) {
	view, proof, err := r.firstView(ctx)
	if err != nil {
		for _, d := range decisions {
			d.answer.Err = ErrAgain // retry individually, with a write's timeout
		}
		return
	}
	var changing []*joined
	var commands []record.Command
	for _, d := range decisions {
		d.mutation, d.answer.Decided, d.answer.Err = d.Consult(view)
		if d.answer.Err == nil && !d.mutation.IsZero() {
			changing, commands = append(changing, d), append(commands, d.command(d.mutation))
		}
	}
	view.Close()
	proved := sync.OnceValue(func() bool { return proof(ctx) })
	for _, d := range decisions {
		if d.answer.Err != nil || d.mutation.IsZero() {
			d.answer.Decided, d.answer.Err = d.unchanged(d.answer.Decided, d.answer.Err, proved)
		}
	}
	if len(commands) == 0 {
		return
	}
	for i, p := range s.proposeAll(ctx, commands) {
		d := changing[i]
		d.answer.Decided, d.answer.Err = d.Made(p.result, p.err)
	}
}
