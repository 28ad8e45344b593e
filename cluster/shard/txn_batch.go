package shard

import (
	"context"
	"sync"

	"vertebra/storage/record"
)

// BatchTxn holds the arguments of one transaction in a batch.
type BatchTxn struct {
	Subject record.Subject
	Request record.RequestID
	Rule    TxnFunc
}

// BatchResult holds the result of one transaction in a batch.
type BatchResult struct {
	TxnResult
	Err error
}

// batchedTxn is a transaction whose first attempt is part of a batch.
type batchedTxn struct {
	Txn
	resp     *BatchResult
	mutation record.Mutation
}

// updateAll runs transactions on one shard as a batch. A transaction runs individually instead if its subject is busy
// or it needs a retry.
func (s *Shard) updateAll(ctx context.Context, decisions []*batchedTxn) {
	ctx, hop := s.StartSpan(ctx, spanUpdate)
	defer hop.End(nil)
	var alone sync.WaitGroup
	defer alone.Wait()
	together := make([]*batchedTxn, 0, len(decisions))
	r := s.Serving()
	for _, d := range decisions {
		if r != nil && s.Queue.enterFree(d.Subject) {
			together = append(together, d)
			continue
		}
		alone.Go(func() { d.resp.TxnResult, d.resp.Err = s.Update(ctx, d.Subject, d.Request, d.Rule) })
	}
	if len(together) == 0 {
		return
	}
	s.attemptAll(ctx, r, together)
	for _, d := range together {
		if !d.shouldRetry(ctx, d.resp.Err) {
			s.Queue.Leave(d.Subject)
			continue
		}
		alone.Go(func() {
			defer s.Queue.Leave(d.Subject)
			d.resp.TxnResult, d.resp.Err = d.RetryUntilFinal(ctx, d.resp.TxnResult, d.resp.Err)
		})
	}
}

// attemptAll makes the first attempt for a batch. The transactions share one view, one proposal and, if read-only, one
// leadership confirmation.
func (s *Shard) attemptAll(ctx context.Context, r *Replica, decisions []*batchedTxn) {
	view, proof, err := r.firstView(ctx)
	if err != nil {
		for _, d := range decisions {
			d.resp.Err = ErrRetryTxn // retry individually, with a write's timeout
		}
		return
	}
	var changing []*batchedTxn
	var commands []record.Command
	for _, d := range decisions {
		d.mutation, d.resp.TxnResult, d.resp.Err = d.Evaluate(view)
		if d.resp.Err == nil && !d.mutation.IsZero() {
			changing, commands = append(changing, d), append(commands, d.command(d.mutation))
		}
	}
	view.Close()
	proved := sync.OnceValue(func() bool { return proof(ctx) })
	for _, d := range decisions {
		if d.resp.Err != nil || d.mutation.IsZero() {
			d.resp.TxnResult, d.resp.Err = d.finishReadOnly(d.resp.TxnResult, d.resp.Err, proved)
		}
	}
	if len(commands) == 0 {
		return
	}
	for i, p := range s.proposeAll(ctx, commands) {
		d := changing[i]
		d.resp.TxnResult, d.resp.Err = d.ProposalResult(p.result, p.err)
	}
}
