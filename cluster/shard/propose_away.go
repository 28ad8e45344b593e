package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"

	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// proposeThere sends a command to a remote leader. The command carries its preconditions, so the leader needs neither
// the original request nor the caller's identity.
func (s *Shard) proposeThere(ctx context.Context, leader string, command record.Command, turn uint64) (record.Result, error) {
	question := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(s.ID)), turn)
	question, err := command.AppendBinary(question)
	if err != nil {
		return record.Result{}, err
	}
	answer, err := s.Host.Peers.CallUnless(ctx, leader, CallPropose, question, func() bool { return s.succeeded(leader) })
	if errors.Is(err, transport.ErrPeerDown) || errors.Is(err, transport.ErrPeerBusy) {
		s.Tell("")
		return record.Result{}, ErrNotLeader // nothing was sent, so a retry is safe
	}
	if err != nil || len(answer) == 0 {
		return record.Result{}, errors.Join(ErrOutcomeUnknown, err)
	}
	if err := s.Judge(answer); err != nil {
		return record.Result{}, err
	}
	made := cutProposed(answer)
	return made.result, made.err
}

// AnswerPropose handles CallPropose.
func (s *Shard) AnswerPropose(ctx context.Context, from string, body []byte) ([]byte, error) {
	turn, size := binary.Uvarint(body)
	if size <= 0 {
		return nil, ErrPeerCodec
	}
	defer s.FinishTurn(turn)
	command, err := record.DecodeCommand(body[size:])
	if err != nil {
		return SayVerdict(nil, err)
	}
	r := s.Leads()
	if r == nil {
		return s.NotLeading(), nil
	}
	made := r.proposeHere(ctx, []record.Command{command}, from)[0]
	if errors.Is(made.err, ErrNotLeader) {
		return s.NotLeading(), nil
	}
	return SayVerdict(appendResult(nil, made.result), made.err)
}

// proposeAllThere sends a batch of commands to a remote leader, in one message if they fit.
func (s *Shard) proposeAllThere(ctx context.Context, leader string, commands []record.Command) []proposed {
	all := make([]proposed, len(commands))
	sent := make([]*proposed, 0, len(commands))
	question := binary.AppendUvarint(nil, uint64(s.ID))
	var encoded []byte
	for i := range commands {
		var err error
		if encoded, err = commands[i].AppendBinary(encoded[:0]); err != nil {
			all[i].err = err
			continue
		}
		if len(question)+len(encoded)+binary.MaxVarintLen64 > MaxCallBytes { // send the rest separately
			var rest []proposed
			var sending sync.WaitGroup
			sending.Go(func() { rest = s.proposeAllThere(ctx, leader, commands[i:]) })
			s.sendProposals(ctx, leader, question, sent)
			sending.Wait()
			copy(all[i:], rest)
			return all
		}
		question = record.AppendBytes(question, encoded)
		sent = append(sent, &all[i])
	}
	s.sendProposals(ctx, leader, question, sent)
	return all
}

// sendProposals sends one CallProposeAll message and stores each command's result in sent.
func (s *Shard) sendProposals(ctx context.Context, leader string, question []byte, sent []*proposed) {
	if len(sent) == 0 {
		return // none of the commands could be encoded
	}
	answer, err := s.Host.Peers.CallUnless(ctx, leader, CallProposeAll, question, func() bool { return s.succeeded(leader) })
	switch {
	case errors.Is(err, transport.ErrPeerDown), errors.Is(err, transport.ErrPeerBusy):
		s.Tell("")
		err = ErrNotLeader // nothing was sent
	case errors.Is(err, transport.ErrRemote):
		err = ErrNotLeader // an older release without this RPC
	case err != nil || len(answer) == 0:
		err = errors.Join(ErrOutcomeUnknown, err)
	default:
		err = s.Judge(answer)
	}
	if err != nil {
		for _, p := range sent {
			p.err = err
		}
		return
	}
	c := record.Cutter{Rest: answer[1:]}
	for _, p := range sent {
		*p = cutProposed(c.Bytes())
	}
}

// cutProposed decodes the leader's result for one command.
func cutProposed(b []byte) proposed {
	if len(b) == 0 {
		return proposed{err: ErrOutcomeUnknown}
	}
	if err := Verdict(b[0]).err(); err != nil {
		return proposed{err: err}
	}
	result, err := cutResult(b[1:])
	if err != nil {
		return proposed{err: errors.Join(ErrOutcomeUnknown, err)}
	}
	return proposed{result: result}
}

// AnswerProposeAll handles CallProposeAll.
func (s *Shard) AnswerProposeAll(ctx context.Context, from string, body []byte) ([]byte, error) {
	var commands []record.Command
	for c := (record.Cutter{Rest: body}); len(c.Rest) > 0; {
		command, err := record.DecodeCommand(c.Bytes())
		if err != nil || c.Bad {
			return nil, ErrPeerCodec
		}
		commands = append(commands, command)
	}
	if len(commands) == 0 {
		return nil, ErrPeerCodec
	}
	r := s.Leads()
	if r == nil {
		return s.NotLeading(), nil
	}
	answer := []byte{byte(VerdictDone)}
	for _, made := range r.proposeHere(ctx, commands, from) {
		said, _ := SayVerdict(appendResult(nil, made.result), made.err)
		answer = record.AppendBytes(answer, said)
	}
	return answer, nil
}
