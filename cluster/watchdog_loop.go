package cluster

import (
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/shard"
)

// loopProbeInterval is the interval between probes of a leader's raft loop.
const loopProbeInterval = 500 * time.Millisecond

// probeLoop probes a leader's raft loop periodically and returns the age of the outstanding probe, if any. Followers are
// not probed, because they block legitimately while installing a snapshot or waiting for disk space.
func (w *watchdog) probeLoop(r *shard.Replica, now time.Time) time.Duration {
	group, loop := r.Group(), &r.Pace.Loop
	if group == nil || !group.IsLeader() {
		return 0
	}
	if loop.Asked.Load() != 0 {
		return w.since(&loop.Asked, now)
	}
	if at := w.node.Uptime(now); at-loop.Last >= loopProbeInterval {
		loop.Last = w.Starts(&loop.Asked)
		group.PingMainLoop(func() { loop.Asked.Store(0) })
	}
	return 0
}

// errRaftStalled means that a raft loop is blocked on neither the disk nor the state machine, which indicates a bug.
var errRaftStalled = errors.New("raft loop is stalled on this node: restart it")

// CheckStalled returns an error if the raft loop of a shard that this node leads, or recently led, has been stalled for
// a long time with no disk operation pending. The node should then be restarted.
func (n *Node) CheckStalled() error {
	if shard := n.watch.stalledShard.Load(); shard != nil {
		return fmt.Errorf("%w (shard %d)", errRaftStalled, *shard)
	}
	return nil
}
