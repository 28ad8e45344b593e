package mirror

import (
	"sync/atomic"

	"vertebra/storage/record"
)

// Mirror is an in-memory index of one table. Requests read it while Put runs.
type Mirror interface {
	// Put applies a write, or a deletion if body is nil. The control group waits for it, so it must be quick, and it
	// must accept any body.
	Put(key record.Key, body []byte)
}

// Set holds a node's mirrors by table.
type Set map[record.Table]Mirror

// Follower keeps a Mirror up to date, and implements jobapi.TableCache. While the node reloads the table, readers keep
// the previous mirror, so they never see part of a table. Only Current is safe for concurrent use.
type Follower struct {
	newMirror func() Mirror
	// written receives the writes. It differs from current during a reload.
	written Mirror
	current atomic.Pointer[Mirror]
}

// NewFollower returns a Follower with an empty mirror.
func NewFollower(newMirror func() Mirror) *Follower {
	f := &Follower{newMirror: newMirror}
	f.Reset()
	f.Reloaded()
	return f
}

// Reset begins a reload.
func (f *Follower) Reset() { f.written = f.newMirror() }

// Put applies a write.
func (f *Follower) Put(key record.Key, body []byte) { f.written.Put(key, body) }

// Reloaded ends a reload.
func (f *Follower) Reloaded() { f.current.Store(new(f.written)) }

// Current returns the newest complete mirror.
func (f *Follower) Current() Mirror { return *f.current.Load() }
