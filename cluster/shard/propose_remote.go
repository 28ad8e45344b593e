package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// proposeRemote sends a command to a remote leader. The command carries its preconditions, so the leader needs neither
// the original request nor the caller's identity.
func (s *Shard) proposeRemote(ctx context.Context, leader string, command record.Command, turn uint64) (record.Result, error) {
	req := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(s.ID)), turn)
	req, err := command.AppendBinary(req)
	if err != nil {
		return record.Result{}, err
	}
	resp, err := s.Host.Peers.CallUnless(ctx, leader, CallPropose, req, func() bool { return s.leaderChanged(leader) })
	if errors.Is(err, transport.ErrPeerDown) {
		s.SetLeaderHint("")
		return record.Result{}, ErrNotLeader // nothing was sent, so a retry is safe
	}
	if errors.Is(err, transport.ErrPeerBusy) {
		return record.Result{}, Retry(ErrOverloaded, time.Second)
	}
	if err != nil || len(resp) == 0 {
		return record.Result{}, errors.Join(ErrOutcomeUnknown, err)
	}
	if err := s.ResponseError(resp); err != nil {
		return record.Result{}, err
	}
	made := decodeProposalResult(resp)
	return made.result, made.err
}

// HandlePropose handles CallPropose.
func (s *Shard) HandlePropose(ctx context.Context, from string, body []byte) ([]byte, error) {
	turn, size := binary.Uvarint(body)
	if size <= 0 {
		return nil, ErrPeerCodec
	}
	defer s.FinishTurn(turn)
	command, err := record.DecodeCommand(body[size:])
	if err != nil {
		return EncodeResponse(nil, err)
	}
	r := s.LocalLeader()
	if r == nil {
		return s.NotLeaderResponse(), nil
	}
	made := r.proposeLocal(ctx, []record.Command{command}, from)[0]
	if errors.Is(made.err, ErrNotLeader) {
		return s.NotLeaderResponse(), nil
	}
	return EncodeResponse(appendResult(nil, made.result), made.err)
}

// proposeAllRemote sends a batch of commands to a remote leader, in one message if they fit.
func (s *Shard) proposeAllRemote(ctx context.Context, leader string, commands []record.Command) []proposalResult {
	all := make([]proposalResult, len(commands))
	sent := make([]*proposalResult, 0, len(commands))
	req := binary.AppendUvarint(nil, uint64(s.ID))
	var encoded []byte
	for i := range commands {
		var err error
		if encoded, err = commands[i].AppendBinary(encoded[:0]); err != nil {
			all[i].err = err
			continue
		}
		if len(req)+len(encoded)+binary.MaxVarintLen64 > MaxCallBytes { // send the rest separately
			var rest []proposalResult
			var sending sync.WaitGroup
			sending.Go(func() { rest = s.proposeAllRemote(ctx, leader, commands[i:]) })
			s.sendProposals(ctx, leader, req, sent)
			sending.Wait()
			copy(all[i:], rest)
			return all
		}
		req = record.AppendBytes(req, encoded)
		sent = append(sent, &all[i])
	}
	s.sendProposals(ctx, leader, req, sent)
	return all
}

// sendProposals sends one CallProposeAll message and stores each command's result in sent.
func (s *Shard) sendProposals(ctx context.Context, leader string, req []byte, sent []*proposalResult) {
	if len(sent) == 0 {
		return // none of the commands could be encoded
	}
	resp, err := s.Host.Peers.CallUnless(ctx, leader, CallProposeAll, req, func() bool { return s.leaderChanged(leader) })
	switch {
	case errors.Is(err, transport.ErrPeerDown):
		s.SetLeaderHint("")
		err = ErrNotLeader // nothing was sent
	case errors.Is(err, transport.ErrPeerBusy):
		err = Retry(ErrOverloaded, time.Second)
	case err != nil || len(resp) == 0:
		err = errors.Join(ErrOutcomeUnknown, err)
	default:
		err = s.ResponseError(resp)
	}
	if err != nil {
		for _, p := range sent {
			p.err = err
		}
		return
	}
	c := record.Decoder{Rest: resp[1:]}
	for _, p := range sent {
		*p = decodeProposalResult(c.Bytes())
	}
}

// decodeProposalResult decodes the leader's result for one command.
func decodeProposalResult(b []byte) proposalResult {
	if len(b) == 0 {
		return proposalResult{err: ErrOutcomeUnknown}
	}
	if err := RPCStatus(b[0]).err(); err != nil {
		return proposalResult{err: err}
	}
	result, err := decodeResult(b[1:])
	if err != nil {
		return proposalResult{err: errors.Join(ErrOutcomeUnknown, err)}
	}
	return proposalResult{result: result}
}

// HandleProposeAll handles CallProposeAll.
func (s *Shard) HandleProposeAll(ctx context.Context, from string, body []byte) ([]byte, error) {
	var commands []record.Command
	for c := (record.Decoder{Rest: body}); len(c.Rest) > 0; {
		command, err := record.DecodeCommand(c.Bytes())
		if err != nil || c.Bad {
			return nil, ErrPeerCodec
		}
		commands = append(commands, command)
	}
	if len(commands) == 0 {
		return nil, ErrPeerCodec
	}
	r := s.LocalLeader()
	if r == nil {
		return s.NotLeaderResponse(), nil
	}
	resp := []byte{byte(StatusOK)}
	for _, made := range r.proposeLocal(ctx, commands, from) {
		encoded, _ := EncodeResponse(appendResult(nil, made.result), made.err)
		resp = record.AppendBytes(resp, encoded)
	}
	return resp, nil
}
