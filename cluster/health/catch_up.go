package health

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"vertebra/cluster/placement"
)

// ErrCatchingUp means that a node has started and does not yet store what its shards have committed.
var ErrCatchingUp = errors.New("the node is catching up: stop no other node")

// maxDoubts is the number of consecutive statuses in which a shard may lack a leader before the node stops waiting for
// it. It covers an election or a lost report.
const maxDoubts = 10

// CatchUp keeps a starting node from being ready while it is behind in a shard that commits without it. An orchestrator
// stops the next node as soon as this one is ready.
//
// It never holds back a node that a shard needs, nor all nodes at once. Once it has released the node it never holds it
// again, so load cannot take nodes out of service.
//
// The goroutine that calls Update owns doubts and released, and publishes the result in reason.
type CatchUp struct {
	doubts   int
	released bool
	reason   atomic.Pointer[error]
}

// NewCatchUp returns a CatchUp that holds nothing back before the first Update.
func NewCatchUp() *CatchUp { return &CatchUp{} }

// Update evaluates a status taken by the starting node, and reports whether the node is released.
func (c *CatchUp) Update(s placement.Status) (released bool) {
	behind, unknown := s.CatchingUp(s.From)
	if c.doubts++; len(unknown) == 0 {
		c.doubts = 0
	}
	othersServe := slices.ContainsFunc(s.Members(), func(n placement.NodeStatus) bool {
		return n.ID != s.From && n.Up && !n.CatchingUp
	})
	if c.doubts <= maxDoubts {
		behind = append(behind, unknown...)
	}
	if c.released = c.released || len(behind) == 0 || !othersServe; c.released {
		c.reason.Store(nil)
		return true
	}
	reason := fmt.Errorf("%w; it is behind in %d of its shards", ErrCatchingUp, len(behind))
	c.reason.Store(&reason)
	return false
}

// Check returns an error that wraps [ErrCatchingUp] while the node is held back.
func (c *CatchUp) Check() error {
	if reason := c.reason.Load(); reason != nil {
		return *reason
	}
	return nil
}
