package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// backlog limits the memory that a follower uses for committed but unapplied entries. Raft's main loop reads them into
// a channel that holds 128 batches of 64, which could be the whole log after a restart or while the state's disk is
// stalled. When the backlog is full the loop blocks, as it would on a full channel.
//
// The newest Limits.AppendEntries entries are exempt. Raft gathers that many before dispatching them, so waiting for
// them to be applied would deadlock.
type backlog struct {
	*core

	mu      sync.Mutex
	entries []backlogEntry
	older   int // bytes in the entries that are not exempt
	last    uint64
	less    chan struct{} // capacity 1; signalled when the backlog shrinks
}

type backlogEntry struct {
	index uint64
	bytes int
}

// admit accounts for an entry that raft has read, and blocks while the backlog is full. It ignores leaders: their
// backlog is bounded by their proposers, and their reads for replication must not block.
func (b *backlog) admit(l *raft.Log) {
	if r := b.running.Load(); r == nil || l.Type != raft.LogCommand || r.State() != raft.Follower || l.Index > r.CommitIndex() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.Index > b.last {
		b.last = l.Index
		b.entries = append(b.entries, backlogEntry{l.Index, len(l.Data)})
		if n, spared := len(b.entries), b.config.Limits.AppendEntries; n > spared {
			b.older += b.entries[n-1-spared].bytes
		}
	}
	for b.older > b.config.Limits.UnappliedBytes && b.ctx.Err() == nil {
		b.mu.Unlock()
		select {
		case <-b.less:
		case <-b.ctx.Done():
		}
		b.mu.Lock()
	}
}

// applied releases the entries up to index.
func (b *backlog) applied(index uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.entries) > 0 && b.entries[0].index <= index {
		if len(b.entries) > b.config.Limits.AppendEntries {
			b.older -= b.entries[0].bytes
		}
		b.entries = b.entries[1:]
	}
	select {
	case b.less <- struct{}{}:
	default:
	}
}
