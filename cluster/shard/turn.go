package shard

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"vertebra/storage/record"
)

// Turn is a place in the leader's line of one subject, for a decision that is taken on
// another node. Without it nodes that decide on one person at once refuse each other by
// their conditions, and the one that is farthest from the leader may never get through.
// The zero value is no turn.
type Turn struct {
	Server string
	ID     uint64
}

// at is the turn's number for who leads now: 0 when it was taken elsewhere.
func (t Turn) at(leader string) uint64 {
	if t.Server != leader {
		return 0
	}
	return t.ID
}

// TurnTime is how long a leader waits for the node that has a turn: a read, a decision and a way
// across the country fit in. After it the next in line is let in; the late decision is
// still safe, by its conditions.
const TurnTime = 2 * time.Second

// turns are those that a leader has given.
type turns struct {
	mu   sync.Mutex
	last uint64
	open map[uint64]chan struct{} // closed when it ends
}

// BeginTurn waits in the subject's line and gives the turn a number. The asking node does without one
// after TurnTime.
func (s *Shard) BeginTurn(ctx context.Context, subject record.Subject) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, TurnTime)
	defer cancel()
	if err := s.enter(ctx, subject); err != nil {
		return 0, err
	}
	s.turns.mu.Lock()
	if s.turns.open == nil {
		s.turns.open = map[uint64]chan struct{}{}
	}
	s.turns.last++
	id, ended := s.turns.last, make(chan struct{})
	s.turns.open[id] = ended
	s.turns.mu.Unlock()
	waits := s.Host.Run(func() {
		defer s.Queue.Leave(subject)
		select {
		case <-ended:
		case <-s.Host.Clock.Base.After(TurnTime):
			s.FinishTurn(id)
		case <-s.Host.Ctx.Done():
		}
	})
	if !waits {
		s.Queue.Leave(subject)
		return 0, ErrClosed
	}
	return id, nil
}

// FinishTurn ends a turn; one that has ended, and 0, change nothing.
func (s *Shard) FinishTurn(id uint64) {
	s.turns.mu.Lock()
	defer s.turns.mu.Unlock()
	if ended := s.turns.open[id]; ended != nil {
		close(ended)
		delete(s.turns.open, id)
	}
}

// TakeTurn gets the decision into the leader's line. Where it cannot, the decision is
// taken without: its conditions keep it right.
func (d *Decision) TakeTurn(ctx context.Context) {
	leader := d.Shard.Leader()
	if leader == "" || leader == d.Shard.Host.Server || d.turn != (Turn{}) {
		return // here this node's own line is the leader's
	}
	ctx, hop := d.Shard.Hop(ctx, hopTurn)
	defer hop.End(nil) // the call within says how it ended
	// Bounded: where leadership changes, two nodes may come to wait in each other's line.
	ctx, cancel := context.WithTimeout(ctx, TurnTime)
	defer cancel()
	s, given := d.Shard, make(chan Turn) // the decision may follow its subject to another shard before the answer comes
	asks := s.Host.Run(func() {
		t := s.askTurn(trace.SpanFromContext(ctx), leader, d.Subject)
		select {
		case given <- t:
		case <-ctx.Done(): // nobody waits for it any longer, and the line must not either
			s.endTurn(t)
		}
	})
	if !asks {
		return
	}
	select {
	case d.turn = <-given:
	case <-ctx.Done():
	}
}

// askTurn waits for a turn for longer than a leader does, so that none is given to nobody.
func (s *Shard) askTurn(within trace.Span, leader string, subject record.Subject) Turn {
	ctx, cancel := context.WithTimeout(trace.ContextWithSpan(s.Host.Ctx, within), 2*TurnTime)
	defer cancel()
	question := append(binary.AppendUvarint(nil, uint64(s.ID)), subject...)
	answer, err := s.Host.Peers.Call(ctx, leader, CallTurn, question)
	if err != nil || len(answer) == 0 || Verdict(answer[0]) != VerdictDone {
		return Turn{}
	}
	id, n := binary.Uvarint(answer[1:])
	if n <= 0 {
		return Turn{}
	}
	return Turn{leader, id}
}

// endTurn gives a turn back that no proposal has ended. Nobody waits for the answer.
func (s *Shard) endTurn(t Turn) {
	if t == (Turn{}) {
		return
	}
	s.Host.Run(func() {
		ctx, cancel := context.WithTimeout(s.Host.Ctx, TurnTime)
		defer cancel()
		question := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(s.ID)), t.ID)
		_, _ = s.Host.Peers.Call(ctx, t.Server, CallTurnEnd, question)
	})
}
