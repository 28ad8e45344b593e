package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// A CallPropose holds a turn and one command, and its response is that command's. A CallProposeAll holds a list of
// commands, and its response is a status followed by the list of theirs. A CallProposeNear holds a turn, a member and a
// premise before its list, and its response has the index that was released to that member, or 0, before its list.

// sender is what a leader learns about the node that forwards proposals.
type sender struct {
	// If set, turn is the node's turn, which the proposal ends.
	turn uint64
	// If set, member is the member in the node's data centre, to which the leader may release the proposals.
	member string
	// If set, premise is an index of the control group for which the leader must vouch; see [base.Premise].
	premise uint64
}

// maxForwardBytes limits a list of commands. It leaves room for a length, and for the header of a relayed call.
const maxForwardBytes = rpc.MaxCallBytes - 1<<10

// forward sends proposals to a remote leader, in one message if they fit, and sets their results. A command carries its
// preconditions, so the leader needs neither the original request nor the caller's identity.
func (s *Shard) forward(ctx context.Context, leader string, all []*Proposal, from sender) {
	kind, req, count := encodeProposals(s.ID, all, from)
	if rest := all[count:]; len(rest) > 0 {
		var sending sync.WaitGroup
		defer sending.Wait()
		sending.Go(func() { s.forward(ctx, leader, rest, sender{member: from.member, premise: from.premise}) })
	}
	if !slices.ContainsFunc(all[:count], func(p *Proposal) bool { return p.Err == nil }) {
		return
	}
	relay := s.Host.Relay(leader)
	resp, err := s.Host.Peers.CallUnless(ctx, leader, kind, req, func() bool {
		return s.leaderChanged(leader) || s.Host.Relay(leader) != relay
	})
	body, err := s.proposalStatus(resp, err)
	list := record.Decoder{Rest: body}
	if err == nil && kind == rpc.CallProposeNear {
		if released := list.Uvarint(); released != 0 {
			err = s.awaitMember(ctx, from.member, released)
		}
	}
	for _, p := range all[:count] {
		if p.Err != nil {
			continue // it was not sent
		}
		p.Err = err
		if err == nil && kind != rpc.CallPropose {
			body, p.Err = s.proposalStatus(list.Bytes(), nil)
		}
		if p.Err != nil {
			continue
		}
		p.Result, p.Err = decodeResult(body)
		if p.Err != nil {
			p.Err = errors.Join(base.ErrOutcomeUnknown, p.Err)
		}
	}
}

// proposalStatus returns the body of a leader's response. Unless a failure proves that nothing was proposed, it is an
// unknown outcome.
func (s *Shard) proposalStatus(resp []byte, err error) ([]byte, error) {
	switch {
	case errors.Is(err, transport.ErrPeerDown):
		return nil, base.ErrNotLeader
	case errors.Is(err, transport.ErrPeerBusy):
		return nil, base.Retry(base.ErrOverloaded, time.Second)
	case err != nil, len(resp) == 0:
		return nil, errors.Join(base.ErrOutcomeUnknown, err)
	}
	return resp[1:], s.ResponseError(resp)
}

// HandlePropose handles the calls that forward proposals. centre is the caller's data centre.
func (s *Shard) HandlePropose(ctx context.Context, centre string, kind byte, body []byte) ([]byte, error) {
	all, from, err := decodeProposals(kind, body)
	defer s.FinishTurn(from.turn)
	if errors.Is(err, rpc.ErrPeerCodec) {
		return nil, err
	}
	if err != nil {
		return rpc.EncodeResponse(nil, err)
	}
	r := s.LocalLeader()
	if r == nil {
		return s.NotLeaderResponse(), nil
	}
	released := r.proposeLocal(ctx, all, centre, from)
	list := []byte{byte(rpc.StatusOK)}
	if kind == rpc.CallProposeNear {
		list = binary.AppendUvarint(list, released)
	}
	for _, p := range all {
		resp, _ := rpc.EncodeResponse(appendResult(nil, p.Result), p.Err)
		if errors.Is(p.Err, base.ErrNotLeader) {
			resp = s.NotLeaderResponse()
		}
		if kind == rpc.CallPropose {
			return resp, nil
		}
		list = record.AppendBytes(list, resp)
	}
	return list, nil
}

// encodeProposals returns the call for the first count proposals. It omits any that it cannot encode, and sets their
// errors.
func encodeProposals(id base.ShardID, all []*Proposal, from sender) (kind byte, req []byte, count int) {
	kind, req = rpc.CallProposeAll, binary.AppendUvarint(nil, uint64(id))
	switch {
	case from.member != "" || from.premise != 0:
		kind, req = rpc.CallProposeNear, record.AppendBytes(binary.AppendUvarint(req, from.turn), from.member)
		req = binary.AppendUvarint(req, from.premise)
	case len(all) == 1:
		req, all[0].Err = all[0].Command.AppendBinary(binary.AppendUvarint(req, from.turn))
		return rpc.CallPropose, req, 1
	}
	var encoded []byte
	for i, p := range all {
		encoded, p.Err = p.Command.AppendBinary(encoded[:0])
		if i > 0 && len(req)+len(encoded) > maxForwardBytes {
			return kind, req, i
		}
		if p.Err == nil {
			req = record.AppendBytes(req, encoded)
		}
	}
	return kind, req, len(all)
}

// decodeProposals is the inverse of encodeProposals, for the part after the shard ID. It returns at least one proposal.
func decodeProposals(kind byte, body []byte) (all []*Proposal, from sender, err error) {
	c := record.Decoder{Rest: body}
	if kind != rpc.CallProposeAll {
		from.turn = c.Uvarint()
	}
	if kind == rpc.CallProposeNear {
		from.member = string(c.Bytes())
		from.premise = c.Uvarint()
	}
	for len(all) == 0 || len(c.Rest) > 0 {
		var encoded []byte
		if kind == rpc.CallPropose {
			encoded, c.Rest = c.Rest, nil
		} else {
			encoded = c.Bytes()
		}
		if c.Bad {
			return nil, sender{}, rpc.ErrPeerCodec
		}
		command, err := record.DecodeCommand(encoded)
		if err != nil {
			return nil, from, err
		}
		all = append(all, &Proposal{Command: command})
	}
	return all, from, nil
}

// appendResult encodes the result of a proposal.
func appendResult(b []byte, r record.Result) []byte {
	b = binary.AppendUvarint(b, r.Index)
	b = binary.AppendUvarint(b, uint64(r.Ordinal))
	b = binary.AppendUvarint(b, r.ReplayIndex)
	switch {
	case r.Conflict != nil:
		// The conflicting key is omitted, since the caller just retries.
		return binary.AppendUvarint(append(b, 'c'), r.Conflict.CurrentVersion)
	case r.Replay != nil:
		return r.Replay.AppendBinary(append(b, 'r'))
	}
	return append(b, 'd')
}

// decodeResult is the inverse of appendResult.
func decodeResult(b []byte) (r record.Result, err error) {
	var ordinal uint64
	for _, field := range []*uint64{&r.Index, &ordinal, &r.ReplayIndex} {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return record.Result{}, rpc.ErrPeerCodec
		}
		*field, b = v, b[n:]
	}
	r.Ordinal = int(ordinal)
	if len(b) == 0 {
		return record.Result{}, rpc.ErrPeerCodec
	}
	kind, b := b[0], b[1:]
	switch kind {
	case 'd':
		if len(b) != 0 {
			return record.Result{}, rpc.ErrPeerCodec
		}
	case 'c':
		have, n := binary.Uvarint(b)
		if n <= 0 || n != len(b) {
			return record.Result{}, rpc.ErrPeerCodec
		}
		r.Conflict = &record.Conflict{CurrentVersion: have}
	case 'r':
		outcome, err := record.DecodeOutcome(b)
		if err != nil {
			return record.Result{}, errors.Join(rpc.ErrPeerCodec, err)
		}
		r.Replay = &outcome
	default:
		return record.Result{}, rpc.ErrPeerCodec
	}
	return r, nil
}
