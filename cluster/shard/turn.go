package shard

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/readtrace"
	"vertebra/storage/record"
)

// Turn is a remote transaction's hold on a subject in the leader's queue. Without turns, nodes that update the same
// subject keep conflicting, and the one farthest from the leader can starve. The zero value means no turn.
type Turn struct {
	Server string
	ID     uint64
}

// at returns the turn's ID if leader granted it, and 0 otherwise.
func (t Turn) at(leader string) uint64 {
	if t.Server != leader {
		return 0
	}
	return t.ID
}

// TurnTime is how long a leader reserves a turn. It allows for a read, the transaction and a round trip between data
// centres. A transaction that outlives its turn is still protected by its preconditions.
const TurnTime = 2 * time.Second

// turns holds the turns that a leader has granted.
type turns struct {
	mu   sync.Mutex
	last uint64
	open map[uint64]chan struct{} // each is closed when its turn ends
}

// BeginTurn waits up to TurnTime in the subject's queue on behalf of a peer, and returns the turn's ID.
func (s *Shard) BeginTurn(ctx context.Context, subject record.Subject) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, TurnTime)
	defer cancel()
	if err := s.Enter(ctx, subject); err != nil {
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
	waits := s.Host.Background.Run(func() {
		defer s.Queue.Leave(subject)
		select {
		case <-ended:
		case <-s.Host.Clock.Base.After(TurnTime):
			s.FinishTurn(id)
		case <-s.Host.Background.Ctx.Done():
		}
	})
	if !waits {
		s.Queue.Leave(subject)
		return 0, base.ErrClosed
	}
	return id, nil
}

// FinishTurn releases a turn. It ignores 0 and turns that have already ended.
func (s *Shard) FinishTurn(id uint64) {
	s.turns.mu.Lock()
	defer s.turns.mu.Unlock()
	if ended := s.turns.open[id]; ended != nil {
		close(ended)
		delete(s.turns.open, id)
	}
}

// TakeTurn tries to get a turn from the leader. On failure it returns no turn, and the transaction proceeds without one,
// which its preconditions make safe.
func (s *Shard) TakeTurn(ctx context.Context, subject record.Subject) Turn {
	defer beginWait(ctx, nil, readtrace.Unaccounted, "").end(nil)
	leader := s.Leader()
	if leader == "" || leader == s.Host.Server {
		return Turn{} // on the leader, the local queue is enough
	}
	ctx, hop := s.StartSpan(ctx, spanTurn)
	defer hop.End(nil) // the RPC's span records any error
	// The timeout breaks a deadlock: after a leader change, two nodes can wait in each other's queues.
	ctx, cancel := context.WithTimeout(ctx, TurnTime)
	defer cancel()
	given := make(chan Turn)
	asks := s.Host.Background.Run(func() {
		t := s.askTurn(trace.SpanFromContext(ctx), leader, subject)
		select {
		case given <- t:
		case <-ctx.Done(): // the caller has left, so unblock the queue
			s.EndTurn(t)
		}
	})
	if !asks {
		return Turn{}
	}
	wait := readtrace.Begin(ctx, readtrace.Conflict)
	defer wait.EndFor(leader)
	select {
	case t := <-given:
		if t == (Turn{}) && s.Leader() != leader {
			wait.BlameLeader(ctx)
		}
		return t
	case <-ctx.Done():
		return Turn{}
	}
}

// askTurn requests a turn. Its timeout exceeds the leader's, so that a granted turn is not leaked.
func (s *Shard) askTurn(within trace.Span, leader string, subject record.Subject) Turn {
	ctx, cancel := context.WithTimeout(trace.ContextWithSpan(s.Host.Background.Ctx, within), 2*TurnTime)
	defer cancel()
	req := append(binary.AppendUvarint(nil, uint64(s.ID)), subject...)
	resp, err := s.Host.Peers.Call(ctx, leader, rpc.CallTurn, req)
	if err != nil || len(resp) == 0 || rpc.Status(resp[0]) != rpc.StatusOK {
		return Turn{}
	}
	id, n := binary.Uvarint(resp[1:])
	if n <= 0 {
		return Turn{}
	}
	return Turn{leader, id}
}

// EndTurn asynchronously releases a turn that no proposal has released.
func (s *Shard) EndTurn(t Turn) {
	if t == (Turn{}) {
		return
	}
	s.Host.Background.Run(func() {
		ctx, cancel := context.WithTimeout(s.Host.Background.Ctx, TurnTime)
		defer cancel()
		req := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(s.ID)), t.ID)
		_, _ = s.Host.Peers.Call(ctx, t.Server, rpc.CallTurnEnd, req)
	})
}
