package indexer

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/storage"
)

// Source is what the indexer needs of a data shard's replica.
type Source struct {
	ID    storage.ShardID
	State *storage.Shard
	// Ctx ends when the replica closes, which it does not while KeepOpen is locked.
	Ctx      context.Context
	KeepOpen sync.Locker
	// Visible returns the log index up to which reads see the replica's changes.
	Visible func() uint64
	// HasAllTerms reports whether every record is known to have the search terms of this release.
	HasAllTerms func(context.Context) bool
}

// Replica is a replica's indexing state. Until [Indexer.Open], which the control group never gets, it has no index.
type Replica struct {
	Source

	// searchable means that the index and the queue together cover the shard. lagging means that the queue is too long
	// for a search to process.
	searchable, lagging atomic.Bool
	// epoch increases whenever the shard's documents are removed. A search from an earlier epoch must not use the
	// index.
	epoch atomic.Uint64
	// lostAt is when the replica last ceased to be searchable, and missed means that a search has needed it since.
	lostAt atomic.Pointer[time.Time]
	missed atomic.Bool
	// remaining is the estimated time until the replica is searchable and caught up.
	remaining atomic.Int64
	// walked is the number of slots that the current rebuild has indexed.
	walked atomic.Int32
	// followed is the log index up to which the queue has been fed to the engine. It is written under Indexer.mu.
	followed atomic.Uint64

	// The remaining fields are guarded by Indexer.mu. ahead is the index's position at startup, which can exceed the
	// applied index after a crash.
	ahead   uint64
	paused  bool
	walk    *walk
	backlog progress
	// stepping is set while a step of the walk reads records. The queue must not pass the index at which it reads.
	stepping bool
	// queuedAfter is the applied index when the replica was opened or its state replaced. A snapshot has no queue, so
	// earlier entries may be missing from it, and a rebuild must not start until they are visible.
	queuedAfter uint64
}

func (r *Replica) isOpened() bool { return r.State != nil }

// IsSearchable reports whether the search index and its queue together cover the replica's records.
func (r *Replica) IsSearchable() bool { return r.searchable.Load() }

// SetSearchable overrides the result of IsSearchable. Only tests call it.
func (r *Replica) SetSearchable(searchable bool) { r.searchable.Store(searchable) }
