package consensus

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// core is what the parts of a Group share: raft with what it works on, and whether it still does. Open sets the fields
// above the lock before anything reads them, and nothing changes them after.
type core struct {
	config    Config
	servers   latestConfiguration
	logs      *logStore
	snapshots *snapshotStore
	feed      *machineFeed
	raft      *raft.Raft
	// running is raft for its own goroutines: they run before NewRaft returns.
	running atomic.Pointer[raft.Raft]

	ctx    context.Context // ends when the group begins to close: nothing new is begun
	cancel context.CancelFunc
	dead   chan struct{}  // closed when raft has stopped: nothing more is answered
	lanes  sync.WaitGroup // goroutines that wait for raft to answer an entry or a change of the group
	tasks  sync.WaitGroup // the others

	ending  sync.Mutex
	failure error           // the first
	closer  chan struct{}   // closed when the first Close is through; nil before
	stop    func(why error) // ends the group after a failure; nil until there is something to end
}

// over returns why the group takes nothing more, nil while it does.
func (c *core) over() error {
	c.ending.Lock()
	defer c.ending.Unlock()
	if c.failure != nil {
		return c.failure
	}
	if c.closer != nil {
		return ErrClosed
	}
	return nil
}

// beginLane runs something that waits for an answer of raft, and reports false if the group takes nothing more. Raft is
// not stopped before it has returned: it would never answer.
func (c *core) beginLane(wait func()) bool {
	c.ending.Lock()
	defer c.ending.Unlock()
	if c.failure != nil || c.closer != nil {
		return false
	}
	c.lanes.Go(wait)
	return true
}

// fail ends the group's work for good, once: see the package's contract. Called
// on raft's goroutines, so it only begins.
func (c *core) fail(err error) {
	c.ending.Lock()
	defer c.ending.Unlock()
	if c.failure != nil {
		return
	}
	c.failure = err
	if c.stop != nil {
		go c.stop(err)
	}
}

// refusal says why nothing can be proposed here now.
func (c *core) refusal() error {
	if err := c.over(); err != nil {
		return err
	}
	id, address := c.Leader()
	return &NotLeaderError{LeaderID: id, LeaderAddress: address}
}

// IsLeader tells whether this node believes that it leads. It proves nothing.
func (c *core) IsLeader() bool { return c.raft.State() == raft.Leader }

// Leader returns the leader that this node knows of; both are empty when it knows
// none. It proves nothing.
func (c *core) Leader() (id, address string) {
	a, i := c.raft.LeaderWithID()
	return string(i), string(a)
}

// Term returns this node's current term. It is durable before it is returned, and
// it is what TermPeers asks for: an atomic read.
func (c *core) Term() uint64 { return c.raft.CurrentTerm() }

// AppliedIndex returns the index of the last entry that the state machine has
// applied. Entries of raft's own are never counted.
func (c *core) AppliedIndex() uint64 { return c.feed.applied.load() }

// LastIndex returns the index of the last entry in this node's log, committed or
// not, raft's own included.
func (c *core) LastIndex() uint64 { return c.raft.LastIndex() }

// WaitApplied returns when the entry at index, and all before it, is applied
// here. The index must be a proposal's: raft's own entries are not waited for. It
// returns the context's error or ErrClosed.
func (c *core) WaitApplied(ctx context.Context, index uint64) error {
	return c.feed.applied.wait(ctx, index, c.ctx.Done())
}

// AskLoop asks raft's main loop for a sign of life and calls back when that came, or when the group is closed. All that a
// replica agrees on goes through this loop; heartbeats do not. So a leader whose loop stands still, for whatever reason,
// takes no writes and keeps its followers from electing another.
//
// A bootstrap is the one question that the loop answers in each state. Nothing can come of it: a follower refuses a
// configuration in which it has no vote before it looks at anything else (raft.liveBootstrap), and others refuse all.
func (c *core) AskLoop(answered func()) {
	go func() {
		_ = c.raft.BootstrapCluster(raft.Configuration{}).Error()
		answered()
	}()
}
