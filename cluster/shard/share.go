package shard

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// DefaultShare is the part of the cores that indexing and extracts take at most, unless an operator says otherwise.
const DefaultShare = 0.25

// Share bounds the part of a node's cores that indexing and extracts take together. Work is counted by the clock and not by the
// processor's time, so on a busy machine, where it takes longer, less of it is done. It is safe for concurrent use.
type Share struct {
	mu    sync.Mutex
	clock Clock
	cores float64
	// paid is when all work so far will have been paid for by rest.
	paid time.Time
}

// shareBurst is how much rest that was not needed counts later, and the least that is worth a timer.
const shareBurst = 2 * time.Millisecond

// Set says which part of the cores it is.
func (s *Share) Set(part float64, clock Clock) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cores, s.clock = part*float64(runtime.GOMAXPROCS(0)), clock
}

// Owed counts work that has just ended, and returns how long the worker has to rest.
func (s *Share) Owed(worked time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	if began := now.Add(-worked - shareBurst); s.paid.Before(began) {
		s.paid = began
	}
	s.paid = s.paid.Add(time.Duration(float64(worked) / s.cores))
	if owed := s.paid.Sub(now); owed >= shareBurst {
		return owed
	}
	return 0
}

// Rest counts work that has just ended, and rests for it or until the context ends.
func (s *Share) Rest(ctx context.Context, worked time.Duration) error {
	if owed := s.Owed(worked); owed > 0 {
		select {
		case <-time.After(owed):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
