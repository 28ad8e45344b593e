package consensus

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// core holds the raft instance, its stores and the lifecycle state shared by the parts of a Group. The fields above the
// mutex are set by Open and are immutable afterwards.
type core struct {
	config    Config
	servers   latestConfiguration
	logs      *logStore
	snapshots *snapshotStore
	feed      *fsmAdapter
	raft      *raft.Raft
	// running is the raft instance for use by raft's own goroutines, which start before NewRaft returns.
	running atomic.Pointer[raft.Raft]

	ctx    context.Context // cancelled when the group starts to close
	cancel context.CancelFunc
	dead   chan struct{}  // closed when raft has stopped
	lanes  sync.WaitGroup // goroutines that wait on raft futures
	tasks  sync.WaitGroup // all other goroutines

	closeMu sync.Mutex
	failure error           // first failure
	closer  chan struct{}   // created by the first Close, and closed when it finishes
	stop    func(why error) // stops the group after a failure; nil until it has started
}

// closedErr returns an error if the group has failed or is closing.
func (c *core) closedErr() error {
	c.closeMu.Lock()
	defer c.closeMu.Unlock()
	if c.failure != nil {
		return c.failure
	}
	if c.closer != nil {
		return ErrClosed
	}
	return nil
}

// beginLane starts a goroutine that waits on a raft future, or returns false if the group has failed or is closing.
// Raft keeps running until the goroutine returns, because the future might otherwise never complete.
func (c *core) beginLane(wait func()) bool {
	c.closeMu.Lock()
	defer c.closeMu.Unlock()
	if c.failure != nil || c.closer != nil {
		return false
	}
	c.lanes.Go(wait)
	return true
}

// fail records the first failure and stops the group. It stops it asynchronously, because it is called on raft's
// goroutines.
func (c *core) fail(err error) {
	c.closeMu.Lock()
	defer c.closeMu.Unlock()
	if c.failure != nil {
		return
	}
	c.failure = err
	if c.stop != nil {
		go c.stop(err)
	}
}

// notLeaderErr returns the error for a request that this node cannot serve as leader.
func (c *core) notLeaderErr() error {
	if err := c.closedErr(); err != nil {
		return err
	}
	id, address := c.Leader()
	return &NotLeaderError{LeaderID: id, LeaderAddress: address}
}

// IsLeader reports whether this node believes that it is the leader. The result may be stale.
func (c *core) IsLeader() bool { return c.raft.State() == raft.Leader }

// IsFollower reports whether this node neither leads nor stands in an election. The result may be stale.
func (c *core) IsFollower() bool { return c.raft.State() == raft.Follower }

// Leader returns the last known leader, or empty strings if there is none. The result may be stale.
func (c *core) Leader() (id, address string) {
	a, i := c.raft.LeaderWithID()
	return string(i), string(a)
}

// Term returns this node's current durable term. It is an atomic read, suitable for serving [TermPeers] queries.
func (c *core) Term() uint64 { return c.raft.CurrentTerm() }

// AppliedIndex returns the index of the last entry that the state machine has
// applied. Entries of raft's own are never counted.
func (c *core) AppliedIndex() uint64 { return c.feed.applied.load() }

// LastIndex returns the index of the last entry in this node's log, committed or
// not, raft's own included.
func (c *core) LastIndex() uint64 { return c.raft.LastIndex() }

// CommitIndex returns the index up to which this node's log is known to be committed. After a restart it is 0 until a
// leader sends an append.
func (c *core) CommitIndex() uint64 { return c.raft.CommitIndex() }

// WaitApplied returns when the entry at index, and all before it, is applied
// here. The index must be a proposal's: raft's own entries are not waited for. It
// returns the context's error or ErrClosed.
func (c *core) WaitApplied(ctx context.Context, index uint64) error {
	return c.feed.applied.wait(ctx, index, c.ctx.Done())
}

// PingMainLoop probes raft's main loop, and calls the function when the loop responds or the group closes. Heartbeats bypass
// that loop, so a leader whose loop is stalled accepts no writes and yet prevents an election.
//
// The probe is a bootstrap request, the only one that the loop handles in every state. It has no effect: a follower
// immediately rejects a configuration in which it has no vote (see raft.liveBootstrap), and other states reject any
// bootstrap.
func (c *core) PingMainLoop(responded func()) {
	go func() {
		_ = c.raft.BootstrapCluster(raft.Configuration{}).Error()
		responded()
	}()
}
