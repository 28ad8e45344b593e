package consensus

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// persistedTerm tracks the term that raft has persisted. Only raft's main loop advances it.
type persistedTerm struct {
	// lock is a lock, held while the term is being raised or must not change.
	lock    chan struct{}
	written atomic.Uint64
}

// raise persists a new term. Raft also rewrites its current term, which is skipped.
func (t *persistedTerm) raise(term uint64, write func() error) error {
	if term == t.written.Load() {
		return nil
	}
	t.lock <- struct{}{}
	defer func() { <-t.lock }()
	err := write()
	if err == nil {
		t.written.Store(term)
	}
	return err
}

// WhileFollowing calls do if this node is a follower in term, and prevents the term from advancing during the call.
// Otherwise it returns false, without blocking.
//
// It protects heartbeats handled outside raft's main loop. A node that has just become a candidate adopts the
// heartbeat's term, which could roll back a later term in which it has voted.
func (g *Group) WhileFollowing(term uint64, do func()) bool {
	select {
	case g.term.lock <- struct{}{}:
		defer func() { <-g.term.lock }()
	default:
		return false
	}
	if g.term.written.Load() != term || g.raft.CurrentTerm() != term || g.raft.State() != raft.Follower {
		return false
	}
	do()
	return true
}
