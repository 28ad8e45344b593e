package shard

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// scriptedLeader is a remote leader that fails every call in one way.
type scriptedLeader struct {
	Peers
	resp []byte
	err  error
	// perCommand means that resp is the response to each command of a batch of two.
	perCommand bool
}

func (l scriptedLeader) CallUnless(_ context.Context, _ string, kind byte, _ []byte, _ func() bool) ([]byte, error) {
	if l.perCommand && kind == CallProposeAll {
		return record.AppendBytes(record.AppendBytes([]byte{byte(StatusOK)}, l.resp), l.resp), nil
	}
	return l.resp, l.err
}

// newProposals returns a write for each size of body.
func newProposals(sizes ...int) (all []*proposal) {
	for i, size := range sizes {
		key := record.Key{Subject: record.Subject(fmt.Sprint("s", i)), Table: record.Demographics}
		m := record.Mutation{Subject: key.Subject, Writes: []record.Write{{Key: key, Version: 1, Body: make([]byte, size)}}}
		all = append(all, &proposal{command: record.Command{Kind: record.KindMutation, Mutation: m}})
	}
	return all
}

func TestErrorsMeanTheSameAloneAndInABatch(t *testing.T) {
	type row struct {
		leader scriptedLeader
		want   error
	}
	rows := []row{
		{scriptedLeader{err: transport.ErrPeerDown}, ErrNotLeader},
		{scriptedLeader{err: transport.ErrPeerBusy}, ErrOverloaded},
		{scriptedLeader{}, ErrOutcomeUnknown},
		{scriptedLeader{resp: []byte{byte(StatusOK)}}, ErrOutcomeUnknown},
		{scriptedLeader{resp: []byte{byte(StatusOK), 1, 1}}, ErrOutcomeUnknown},
		{scriptedLeader{resp: []byte{byte(StatusUnavailable)}}, ErrUnavailable},
	}
	for _, err := range []error{
		transport.ErrRemote, transport.ErrPeerLost, transport.ErrTimeout, transport.ErrUnsupported, transport.ErrCorrupt,
		transport.ErrClosed, transport.ErrTooLarge, context.Canceled, context.DeadlineExceeded,
	} {
		rows = append(rows, row{scriptedLeader{err: err}, ErrOutcomeUnknown})
	}
	for _, status := range statusErrors {
		rows = append(rows, row{scriptedLeader{resp: []byte{byte(status.verdict)}}, status.err})
	}
	for _, row := range rows {
		for form, all := range [][]*proposal{newProposals(1), newProposals(1, 1), newProposals(1, 1)} {
			row.leader.perCommand = form == 2 && row.leader.err == nil
			s := &Shard{ID: 1, Host: &Host{Peers: row.leader}}
			s.forward(t.Context(), "n2", all, 0)
			for _, p := range all {
				if !errors.Is(p.err, row.want) || errors.Is(p.err, ErrOutcomeUnknown) != (row.want == ErrOutcomeUnknown) {
					t.Errorf("%+v, %d commands: got %v, want %v", row.leader, len(all), p.err, row.want)
				}
			}
		}
	}
}

// realLeader passes calls to a shard's handler.
type realLeader struct {
	Peers
	shard *Shard
}

func (l realLeader) CallUnless(ctx context.Context, _ string, kind byte, req []byte, _ func() bool) ([]byte, error) {
	if len(req) > MaxCallBytes {
		return nil, transport.ErrTooLarge
	}
	return l.shard.HandlePropose(ctx, "", kind, req[1:])
}

func TestForwardedWritesGetTheirOwnResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := startReplica(t).Shard
		check(t, create(t.Context(), leader, "first", ""))
		s := &Shard{ID: 1, Host: &Host{Peers: realLeader{shard: leader}}}
		const large, huge = 800 << 10, MaxCallBytes
		for _, sizes := range [][]int{{1}, {huge}, {huge, huge}, {1, huge, 1}, {large, large, large, huge, large}} {
			all := newProposals(sizes...)
			s.forward(t.Context(), "n1", all, 0)
			for i, p := range all {
				if tooLarge := sizes[i] == huge; errors.Is(p.err, record.ErrTooLarge) != tooLarge || (p.result.Index == 0) != tooLarge {
					t.Errorf("command %d of %v: index %d, %v", i, sizes, p.result.Index, p.err)
				}
			}
		}
	})
}

func FuzzDecodeProposals(f *testing.F) {
	for _, all := range [][]*proposal{newProposals(1), newProposals(1, 2)} {
		kind, req, _ := encodeProposals(1, all, 7)
		f.Add(kind, req[1:])
	}
	f.Fuzz(func(t *testing.T, kind byte, body []byte) {
		if all, _, err := decodeProposals(kind, body); (err == nil) != (len(all) > 0) {
			t.Errorf("%d proposals, %v", len(all), err)
		}
	})
}

func TestJudgeAttempt(t *testing.T) {
	id, none := record.RequestID{1}, record.RequestID{}
	for i, row := range []struct {
		request  record.RequestID
		mutation record.Mutation
		err      error
		want     nextStep
	}{
		{id, record.Mutation{Request: id}, nil, stepFinish},
		{id, record.Mutation{Request: id}, ErrOutcomeUnknown, stepRepeat},
		{id, record.Mutation{}, ErrOutcomeUnknown, stepFinish},
		{none, record.Mutation{Request: id}, ErrOutcomeUnknown, stepFinish},
		{none, record.Mutation{}, ErrOutcomeUnknown, stepFinish},
		{none, record.Mutation{}, errors.Join(ErrOutcomeUnknown, ErrMoved), stepFinish},
		{none, record.Mutation{Repeatable: true}, ErrOutcomeUnknown, stepRepeat},
		{none, record.Mutation{Repeatable: true}, Retry(ErrOverloaded, 0), stepFinish},
		{none, record.Mutation{}, ErrMoved, stepReroute},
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
		s, rejection := startReplica(t).Shard, io.EOF
		check(t, create(t.Context(), s, "first", ""))
		for last, want := range map[error]error{
			Retry(ErrUnavailable, 0): ErrOutcomeUnknown,
			Retry(ErrOverloaded, 0):  ErrOutcomeUnknown,
			Retry(ErrReadOnly, 0):    ErrOutcomeUnknown,
			ErrClosed:                ErrOutcomeUnknown,
			context.DeadlineExceeded: ErrOutcomeUnknown,
			rejection:                rejection,
		} {
			d := &Txn{Shard: s, Subject: "s", err: ErrOutcomeUnknown}
			d.Rule = func(record.Reader) (record.Mutation, error) { return record.Mutation{}, last }
			d.proposal.command.Mutation.Repeatable = true
			if _, err := d.retry(t.Context()); !errors.Is(err, want) {
				t.Errorf("after %v, got %v", last, err)
			}
		}
	})
}

// The transactions of a collection run together, count against the shard's limit, and queue after a conflict.
func TestCollectionQueuesOnlyAfterAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t)
		check(t, create(t.Context(), r.Shard, "first", ""))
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
			resume := r.StallApply()
			errs := make(chan error, 9)
			for range 9 {
				go func() {
					_, err := r.Shard.Update(t.Context(), subject, record.RequestID{}, increment)
					errs <- err
				}()
			}
			synctest.Wait()
			if err := <-errs; runs.Load() != want || !errors.Is(err, ErrOverloaded) {
				t.Errorf("%s: %d transactions run, and the ninth gets %v", string(subject), runs.Load(), err)
			}
			resume()
			for range 8 {
				check(t, <-errs)
			}
			if left := r.Shard.Queue.inside.Load(); last.Load() != 8 || left != 0 {
				t.Errorf("%s: version %d, and %d places are held", string(subject), last.Load(), left)
			}
		}
	})
}
