package shard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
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
	if l.perCommand && kind == rpc.CallProposeAll {
		return record.AppendBytes(record.AppendBytes([]byte{byte(rpc.StatusOK)}, l.resp), l.resp), nil
	}
	return l.resp, l.err
}

// newProposals returns a write for each size of body.
func newProposals(sizes ...int) (all []*Proposal) {
	for i, size := range sizes {
		key := record.Key{Subject: record.Subject(fmt.Sprint("s", i)), Table: record.Demographics}
		m := record.Mutation{Subject: key.Subject, Writes: []record.Write{{Key: key, Version: 1, Body: make([]byte, size)}}}
		all = append(all, &Proposal{Command: record.Command{Kind: record.KindMutation, Mutation: m}})
	}
	return all
}

func TestErrorsMeanTheSameAloneAndInABatch(t *testing.T) {
	type row struct {
		leader scriptedLeader
		want   error
	}
	rows := []row{
		{scriptedLeader{err: transport.ErrPeerDown}, base.ErrNotLeader},
		{scriptedLeader{err: transport.ErrPeerBusy}, base.ErrOverloaded},
		{scriptedLeader{}, base.ErrOutcomeUnknown},
		{scriptedLeader{resp: []byte{byte(rpc.StatusOK)}}, base.ErrOutcomeUnknown},
		{scriptedLeader{resp: []byte{byte(rpc.StatusOK), 1, 1}}, base.ErrOutcomeUnknown},
		{scriptedLeader{resp: []byte{byte(rpc.StatusUnavailable)}}, base.ErrUnavailable},
	}
	for _, err := range []error{
		transport.ErrRemote, transport.ErrPeerLost, transport.ErrTimeout, transport.ErrUnsupported, transport.ErrCorrupt,
		transport.ErrClosed, transport.ErrTooLarge, context.Canceled, context.DeadlineExceeded,
	} {
		rows = append(rows, row{scriptedLeader{err: err}, base.ErrOutcomeUnknown})
	}
	for _, err := range []error{
		base.ErrOutcomeUnknown, base.ErrOverloaded, record.ErrTooLarge, base.ErrNotLeader, base.ErrStale, base.ErrBadPosition,
		record.ErrMisplaced, base.ErrTooBroad, record.ErrCollected, base.ErrNoReplica, base.ErrReadOnly, base.ErrMoved,
	} {
		resp, _ := rpc.EncodeResponse(nil, err)
		rows = append(rows, row{scriptedLeader{resp: resp}, err})
	}
	for _, row := range rows {
		for form, all := range [][]*Proposal{newProposals(1), newProposals(1, 1), newProposals(1, 1)} {
			row.leader.perCommand = form == 2 && row.leader.err == nil
			s := &Shard{ID: 1, Host: &Host{Peers: row.leader}}
			s.forward(t.Context(), "n2", all, sender{})
			for _, p := range all {
				if !errors.Is(p.Err, row.want) || errors.Is(p.Err, base.ErrOutcomeUnknown) != (row.want == base.ErrOutcomeUnknown) {
					t.Errorf("%+v, %d commands: got %v, want %v", row.leader, len(all), p.Err, row.want)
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
	if len(req) > rpc.MaxCallBytes {
		return nil, transport.ErrTooLarge
	}
	return l.shard.HandlePropose(ctx, "", kind, req[1:])
}

func TestForwardedWritesGetTheirOwnResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := startReplica(t).Shard
		check(t, create(t.Context(), leader, "first", ""))
		s := &Shard{ID: 1, Host: &Host{Peers: realLeader{shard: leader}}}
		const large, huge = 800 << 10, rpc.MaxCallBytes
		for _, sizes := range [][]int{{1}, {huge}, {huge, huge}, {1, huge, 1}, {large, large, large, huge, large}} {
			for _, from := range []sender{{}, {member: "n2"}} {
				all := newProposals(sizes...)
				s.forward(t.Context(), "n1", all, from)
				for i, p := range all {
					if tooLarge := sizes[i] == huge; errors.Is(p.Err, record.ErrTooLarge) != tooLarge || (p.Result.Index == 0) != tooLarge {
						t.Errorf("command %d of %v: index %d, %v", i, sizes, p.Result.Index, p.Err)
					}
				}
			}
		}
	})
}

func FuzzDecodeProposals(f *testing.F) {
	for _, all := range [][]*Proposal{newProposals(1), newProposals(1, 2)} {
		for _, from := range []sender{{turn: 7}, {turn: 7, member: "n2"}, {premise: 9}} {
			kind, req, _ := encodeProposals(1, all, from)
			f.Add(kind, req[1:])
		}
	}
	f.Fuzz(func(t *testing.T, kind byte, body []byte) {
		if all, _, err := decodeProposals(kind, body); (err == nil) != (len(all) > 0) {
			t.Errorf("%d proposals, %v", len(all), err)
		}
	})
}

// The decoders of a leader's responses accept or reject any input without panicking, and results survive a round trip.
func FuzzLeaderResponses(f *testing.F) {
	f.Add(appendResult(nil, record.Result{Index: 7, Conflict: &record.Conflict{CurrentVersion: 3}}))
	f.Fuzz(func(t *testing.T, resp []byte) {
		_, _, _ = decodeVisibleReport(resp)
		if result, err := decodeResult(resp); err == nil {
			once := appendResult(nil, result)
			if again, err := decodeResult(once); err != nil || !bytes.Equal(appendResult(nil, again), once) {
				t.Errorf("%x is %x", resp, once)
			}
		}
	})
}
