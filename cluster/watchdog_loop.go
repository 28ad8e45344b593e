package cluster

import (
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/shard"
)

// askLoopEvery is the interval between probes of a leader's raft loop.
const askLoopEvery = 500 * time.Millisecond

// silence probes a leader's raft loop periodically and returns the age of the outstanding probe, if any. Followers are
// not probed, because they block legitimately while installing a snapshot or waiting for disk space.
func (w *watch) silence(r *shard.Replica, now time.Time) time.Duration {
	group, loop := r.Group(), &r.Pace.Loop
	if group == nil || !group.IsLeader() {
		return 0
	}
	if loop.Asked.Load() != 0 {
		return w.since(&loop.Asked, now)
	}
	if at := w.node.Uptime(now); at-loop.Last >= askLoopEvery {
		loop.Last = w.Starts(&loop.Asked)
		group.AskLoop(func() { loop.Asked.Store(0) })
	}
	return 0
}

// errStandsStill means that a raft loop is blocked on neither the disk nor the state machine, which indicates a bug.
var errStandsStill = errors.New("raft loop is stalled on this node: restart it")

// StandsStill returns an error if the raft loop of a shard that this node leads, or recently led, has been stalled for
// a long time with no disk operation pending. The node should then be restarted.
func (n *Node) StandsStill() error {
	if shard := n.watch.still.Load(); shard != nil {
		return fmt.Errorf("%w (shard %d)", errStandsStill, *shard)
	}
	return nil
}
