package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// A CallPropose holds a turn and one command, and its response is that command's. A CallProposeAll holds a list of
// commands, and its response is a status followed by the list of theirs.

// maxForwardBytes limits a list of commands. It leaves room for a length, and for the header of a relayed call.
const maxForwardBytes = MaxCallBytes - 1<<10

// forward sends proposals to a remote leader, in one message if they fit, and sets their results. A command carries its
// preconditions, so the leader needs neither the original request nor the caller's identity.
func (s *Shard) forward(ctx context.Context, leader string, all []*proposal, turn uint64) {
	kind, req, count := encodeProposals(s.ID, all, turn)
	if rest := all[count:]; len(rest) > 0 {
		var sending sync.WaitGroup
		defer sending.Wait()
		sending.Go(func() { s.forward(ctx, leader, rest, 0) })
	}
	if !slices.ContainsFunc(all[:count], func(p *proposal) bool { return p.err == nil }) {
		return
	}
	relay := s.Host.Relay(leader)
	resp, err := s.Host.Peers.CallUnless(ctx, leader, kind, req, func() bool {
		return s.leaderChanged(leader) || s.Host.Relay(leader) != relay
	})
	body, err := s.proposalStatus(resp, err)
	list := record.Decoder{Rest: body}
	for _, p := range all[:count] {
		if p.err != nil {
			continue // it was not sent
		}
		p.err = err
		if err == nil && kind == CallProposeAll {
			body, p.err = s.proposalStatus(list.Bytes(), nil)
		}
		if p.err != nil {
			continue
		}
		p.result, p.err = decodeResult(body)
		if p.err != nil {
			p.err = errors.Join(ErrOutcomeUnknown, p.err)
		}
	}
}

// proposalStatus returns the body of a leader's response. Unless a failure proves that nothing was proposed, it is an
// unknown outcome.
func (s *Shard) proposalStatus(resp []byte, err error) ([]byte, error) {
	switch {
	case errors.Is(err, transport.ErrPeerDown):
		return nil, ErrNotLeader
	case errors.Is(err, transport.ErrPeerBusy):
		return nil, Retry(ErrOverloaded, time.Second)
	case err != nil, len(resp) == 0:
		return nil, errors.Join(ErrOutcomeUnknown, err)
	}
	return resp[1:], s.ResponseError(resp)
}

// HandlePropose handles CallPropose and CallProposeAll. from is the caller's data centre.
func (s *Shard) HandlePropose(ctx context.Context, from string, kind byte, body []byte) ([]byte, error) {
	all, turn, err := decodeProposals(kind, body)
	defer s.FinishTurn(turn)
	if errors.Is(err, ErrPeerCodec) {
		return nil, err
	}
	if err != nil {
		return EncodeResponse(nil, err)
	}
	r := s.LocalLeader()
	if r == nil {
		return s.NotLeaderResponse(), nil
	}
	r.proposeLocal(ctx, all, from)
	list := []byte{byte(StatusOK)}
	for _, p := range all {
		resp, _ := EncodeResponse(appendResult(nil, p.result), p.err)
		if errors.Is(p.err, ErrNotLeader) {
			resp = s.NotLeaderResponse()
		}
		if kind == CallPropose {
			return resp, nil
		}
		list = record.AppendBytes(list, resp)
	}
	return list, nil
}

// encodeProposals returns the call for the first count proposals. It omits any that it cannot encode, and sets their
// errors.
func encodeProposals(id ShardID, all []*proposal, turn uint64) (kind byte, req []byte, count int) {
	req = binary.AppendUvarint(nil, uint64(id))
	if len(all) == 1 {
		req, all[0].err = all[0].command.AppendBinary(binary.AppendUvarint(req, turn))
		return CallPropose, req, 1
	}
	var encoded []byte
	for i, p := range all {
		encoded, p.err = p.command.AppendBinary(encoded[:0])
		if i > 0 && len(req)+len(encoded) > maxForwardBytes {
			return CallProposeAll, req, i
		}
		if p.err == nil {
			req = record.AppendBytes(req, encoded)
		}
	}
	return CallProposeAll, req, len(all)
}

// decodeProposals is the inverse of encodeProposals, for the part after the shard ID. It returns at least one proposal.
func decodeProposals(kind byte, body []byte) (all []*proposal, turn uint64, err error) {
	c := record.Decoder{Rest: body}
	for len(all) == 0 || len(c.Rest) > 0 {
		var encoded []byte
		if kind == CallPropose {
			turn = c.Uvarint()
			encoded, c.Rest = c.Rest, nil
		} else {
			encoded = c.Bytes()
		}
		if c.Bad {
			return nil, 0, ErrPeerCodec
		}
		command, err := record.DecodeCommand(encoded)
		if err != nil {
			return nil, turn, err
		}
		all = append(all, &proposal{command: command})
	}
	return all, turn, nil
}
