package health

import (
	"fmt"
	"slices"
	"sync/atomic"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
)

// The numbers of consecutive statuses without a clear result after which the node is released.
const (
	// maxDoubts applies while a shard has no known leader. It covers an election or a lost report.
	maxDoubts = 10
	// maxDoubtsIfBehind applies once the node is known to be behind, because its backlog can congest its links.
	maxDoubtsIfBehind = 30
)

// CatchUp keeps a starting node from being ready while it is behind in a shard that commits without it. An orchestrator
// stops the next node as soon as this one is ready.
//
// It never holds back a node that a shard needs, nor all nodes at once. Once it has released the node it never holds it
// again, so load cannot take nodes out of service.
//
// The goroutine that calls Update owns doubts, wasBehind and released, and publishes the result in reason.
type CatchUp struct {
	doubts              int
	wasBehind, released bool
	reason              atomic.Pointer[error]
}

// NewCatchUp returns a CatchUp that holds nothing back before the first Update.
func NewCatchUp() *CatchUp { return &CatchUp{} }

// Update evaluates a status taken by the starting node, and reports whether the node is released.
func (c *CatchUp) Update(s placement.Status) (released bool) {
	behind, unknown := s.CatchingUp(s.From)
	c.doubts++
	if len(unknown) == 0 {
		c.doubts = 0
	}
	othersServe := slices.ContainsFunc(s.Members(), func(n placement.NodeStatus) bool {
		return n.ID != s.From && n.Up && !n.CatchingUp
	})
	c.wasBehind = c.wasBehind || len(behind) > 0
	if c.doubts <= maxDoubts || c.wasBehind && c.doubts <= maxDoubtsIfBehind {
		behind = append(behind, unknown...)
	}
	if c.released = c.released || len(behind) == 0 || !othersServe; c.released {
		c.reason.Store(nil)
		return true
	}
	reason := fmt.Errorf("%w; it is behind in %d of its shards", base.ErrCatchingUp, len(behind))
	c.reason.Store(&reason)
	return false
}

// Check returns an error that wraps [base.ErrCatchingUp] while the node is held back.
func (c *CatchUp) Check() error {
	if reason := c.reason.Load(); reason != nil {
		return *reason
	}
	return nil
}
