package requests

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

func TestJudgeAttempt(t *testing.T) {
	id, none := record.RequestID{1}, record.RequestID{}
	for i, row := range []struct {
		request  record.RequestID
		mutation record.Mutation
		err      error
		want     nextStep
	}{
		{id, record.Mutation{Request: id}, nil, stepFinish},
		{id, record.Mutation{Request: id}, base.ErrOutcomeUnknown, stepRepeat},
		{id, record.Mutation{}, base.ErrOutcomeUnknown, stepFinish},
		{none, record.Mutation{Request: id}, base.ErrOutcomeUnknown, stepFinish},
		{none, record.Mutation{}, base.ErrOutcomeUnknown, stepFinish},
		{none, record.Mutation{}, errors.Join(base.ErrOutcomeUnknown, base.ErrMoved), stepFinish},
		{none, record.Mutation{Repeatable: true}, base.ErrOutcomeUnknown, stepRepeat},
		{none, record.Mutation{Repeatable: true}, base.Retry(base.ErrOverloaded, 0), stepFinish},
		{none, record.Mutation{}, base.ErrMoved, stepReroute},
		{none, record.Mutation{}, errUnconfirmed, stepReread},
		{none, record.Mutation{}, ErrRetryTxn, stepQueue},
	} {
		if got := judgeAttempt(row.request, &row.mutation, row.err); got != row.want {
			t.Errorf("row %d: got step %d, want %d", i, got, row.want)
		}
	}
}

// If one attempt has an unknown outcome, a later failure must not imply that nothing was written, unless it is the
// transaction function's rejection.
func TestUpdatePreservesUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt, s := startShard(t)
		rejection := io.EOF
		check(t, create(t.Context(), rt, "first", ""))
		for last, want := range map[error]error{
			base.Retry(base.ErrUnavailable, 0): base.ErrOutcomeUnknown,
			base.Retry(base.ErrOverloaded, 0):  base.ErrOutcomeUnknown,
			base.Retry(base.ErrReadOnly, 0):    base.ErrOutcomeUnknown,
			base.ErrClosed:                     base.ErrOutcomeUnknown,
			context.DeadlineExceeded:           base.ErrOutcomeUnknown,
			rejection:                          rejection,
		} {
			d := &Txn{Router: rt, Shard: s, Subject: "s", err: base.ErrOutcomeUnknown}
			d.Rule = func(record.Reader) (record.Mutation, error) { return record.Mutation{}, last }
			d.proposal.Command.Mutation.Repeatable = true
			if _, err := d.retry(t.Context()); !errors.Is(err, want) {
				t.Errorf("after %v, got %v", last, err)
			}
		}
	})
}

// The transactions of a collection run together, count against the shard's limit, and queue after a conflict.
func TestCollectionQueuesOnlyAfterAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt, s := startShard(t)
		check(t, create(t.Context(), rt, "first", ""))
		for subject, want := range map[record.Subject]int64{"patient": 1, record.MailboxPrefix + "A": 8} {
			key := record.Key{Subject: subject, Table: record.Messages}
			var runs, last atomic.Int64
			increment := func(v record.Reader) (record.Mutation, error) {
				runs.Add(1)
				old, _, err := v.Get(key)
				last.Store(int64(old.Version + 1))
				return record.Mutation{
					Reads: []record.Read{{Key: key, Version: old.Version}}, Writes: []record.Write{{Key: key, Version: old.Version + 1}},
				}, err
			}
			resume := s.Local().StallApply()
			errs := make(chan error, 9)
			for range 9 {
				go func() {
					_, err := rt.Update(t.Context(), subject, record.RequestID{}, increment)
					errs <- err
				}()
			}
			synctest.Wait()
			if err := <-errs; runs.Load() != want || !errors.Is(err, base.ErrOverloaded) {
				t.Errorf("%s: %d transactions run, and the ninth gets %v", string(subject), runs.Load(), err)
			}
			resume()
			for range 8 {
				check(t, <-errs)
			}
			if free := freePlaces(s.Queue); last.Load() != 8 || free != 8 {
				t.Errorf("%s: version %d, and %d places are free", string(subject), last.Load(), free)
			}
		}
	})
}

// freePlaces returns the number of transactions that a queue would admit.
func freePlaces(q *shard.SubjectQueue) (free int) {
	for q.Admit() {
		defer q.Dismiss()
		free++
	}
	return free
}
