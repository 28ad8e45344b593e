package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard/candidates"
	"vertebra/consensus/pacing"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Indexer updates a node's search index asynchronously. Applying an entry only adds its changes to the shard's
// index queue in the store. One loop for all replicas then repeats these steps:
//
//  1. Feed the visible part of each queue to the engine, in batches.
//  2. Rebuild from the shard's records if the queue does not continue the index (storage.Shard.QueueBaseName).
//  3. Pause, to stay within the node's budget for background work.
//
// A search that needs the index performs step 1 itself, up to its views (catchUp). If the backlog is too large, the
// replica is marked as lagging, and searches avoid its index until the loop catches up.
//
// mu is held from reading a batch until it is appended. The engine therefore receives each record's versions in
// order, even if a split or merge moves the record to another queue.
type Indexer struct {
	host *Host
	kick chan struct{}

	mu sync.Mutex
	// replicas holds the data shards' replicas. The map is copied on write, under mu.
	replicas atomic.Pointer[map[ShardID]*Replica]
	// noting makes reading QueueBaseName and setting searchable atomic.
	noting sync.Mutex
	// damaged is set when a search cannot read the index. The node then exits, and until it does, other nodes serve the
	// searches.
	damaged atomic.Bool
}

// indexed is a replica's indexing state.
type indexed struct {
	// searchable means that the index and the queue together cover the shard. lagging means that the queue is too long
	// for a search to process.
	searchable, lagging atomic.Bool
	// epoch increases whenever the shard's documents are removed. A search from an earlier epoch must not use the
	// index.
	epoch atomic.Uint64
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
	// queuedAfter is the applied index when the replica was opened or its state replaced. A snapshot has no queue, so
	// earlier entries may be missing from it, and a rebuild must not start until they are visible.
	queuedAfter uint64
}

// progress records the start time and position of a task.
type progress struct {
	began time.Time
	from  uint64
}

// remaining estimates the nanoseconds needed to get from at to end.
func (p progress) remaining(now time.Time, at, end uint64) int64 {
	return int64(float64(now.Sub(p.began)) * float64(end-min(at, end)) / float64(max(at-min(p.from, at), 1)))
}

const (
	// followEvery is how long changes accumulate between passes of the loop.
	followEvery = 500 * time.Millisecond
	// indexBatchSize is the approximate number of queue items in a batch.
	indexBatchSize = 256
	// maxSearchBatches is the maximum number of batches that a search processes.
	maxSearchBatches = 32
	// maxWaiting limits the updates buffered in the engine. The loop leaves a third of it for searches.
	maxWaiting = 45_000
)

// droppedNote is the local key that records how far the index queue has been truncated.
const droppedNote = "index.dropped"

func newIndexer(h *Host) *Indexer {
	x := &Indexer{host: h, kick: make(chan struct{}, 1)}
	x.replicas.Store(&map[ShardID]*Replica{})
	return x
}

// IsSearchable reports whether the search index and its queue together cover the replica's records.
func (r *Replica) IsSearchable() bool { return r.indexing.searchable.Load() }

// Profiles returns the profiles of all indexed documents.
func (x *Indexer) Profiles() []*index.Profile {
	all := slices.Collect(maps.Values(x.host.Profiles))
	if x.host.Workers.Recalled.Profile != nil {
		all = append(all, x.host.Workers.Recalled.Profile)
	}
	return all
}

// Profile returns the profile of a table's documents, or nil if the table is not indexed.
func (x *Indexer) Profile(table record.Table) *index.Profile {
	if x.host.Workers.Recalled.Documents[table] != nil {
		return x.host.Workers.Recalled.Profile
	}
	return x.host.Profiles[table]
}

// compareTerms lets a replica's later changes skip bleve if their terms are unchanged. That must wait until the shard
// is reindexed, because reindexing omits recently changed records, which would then keep an older release's terms.
func (x *Indexer) compareTerms(ctx context.Context, r *Replica) {
	ctx, cancel := context.WithCancel(ctx)
	cancel() // an unreadable replica must not block the indexing loop
	if r.Group() == nil || !r.Jobs.HasAllTerms(ctx) {
		return
	}
	r.State.CompareTerms(func(table record.Table, before, after []byte) bool {
		profile := x.host.Profiles[table]
		return profile != nil && profile.SameTerms(before, after)
	})
}

// open registers a data shard's replica. It must be called before any entry is applied.
func (x *Indexer) open(r *Replica) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	engine, applied, b := x.host.Index, r.State.AppliedIndex(), r.State.Bounds()
	r.indexing.queuedAfter = applied
	note, err := r.State.Local(droppedNote)
	dropped, _ := binary.Uvarint(note)
	switch has := engine.Indexed(uint16(r.ID)); {
	case err != nil:
	case applied == 0:
		err = errors.Join(engine.Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: uint16(r.ID)}), r.State.SetQueueBaseName(engine.Name(), b.Generation))
	case has < dropped: // the index was rolled back
		err = r.State.SetQueueBaseName("", b.Generation)
	default:
		// Index replayed entries again: an older version of a record may arrive from a queue that a merge had emptied.
		r.indexing.ahead = has
		r.indexing.followed.Store(min(has, applied))
	}
	if err != nil {
		return err
	}
	replicas := maps.Clone(*x.replicas.Load())
	replicas[r.ID] = r
	x.replicas.Store(&replicas)
	return x.updateSearchable(r)
}

// close unregisters a replica.
func (x *Indexer) close(r *Replica) {
	if r.settings != nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	r.indexing.paused = true
	if replicas := maps.Clone(*x.replicas.Load()); replicas[r.ID] == r {
		delete(replicas, r.ID)
		x.replicas.Store(&replicas)
	}
}

// updateSearchable sets searchable from the store's QueueBaseName value. Call it whenever that value changes.
func (x *Indexer) updateSearchable(r *Replica) error {
	x.noting.Lock()
	defer x.noting.Unlock()
	name, err := r.State.QueueBaseName()
	if name != x.host.Index.Name() {
		r.indexing.epoch.Add(1)
	}
	r.indexing.searchable.Store(name == x.host.Index.Name())
	x.wake()
	return err
}

// isIndexed reports whether searches can use the index for this replica.
func (r *Replica) isIndexed() bool {
	return r.indexing.searchable.Load() && !r.indexing.lagging.Load() && !r.Host.Workers.Indexer.damaged.Load()
}

// wake signals the loop that there may be work.
func (x *Indexer) wake() {
	select {
	case x.kick <- struct{}{}:
	default:
	}
}

// Run runs the indexing loop until ctx is done.
func (x *Indexer) Run(ctx context.Context) {
	for {
		select {
		case <-x.kick:
		case <-ctx.Done():
			return
		}
		if _, err := x.drain(ctx, true); err != nil && ctx.Err() == nil {
			x.host.Log.Error("cannot update the search index; will retry", "error", err)
			x.wake()
		}
		pacing.SleepOn(ctx, x.host.Clock.Base, followEvery)
	}
}

// drain feeds all visible changes to the engine, and reports whether every replica is then searchable.
func (x *Indexer) drain(ctx context.Context, paced bool) (whole bool, err error) {
	for more := true; more && err == nil; {
		more, whole = false, true
		replicas := *x.replicas.Load()
		rebuilding := !AreAll(slices.Collect(maps.Values(replicas)), (*Replica).IsSearchable)
		for _, id := range slices.Sorted(maps.Keys(replicas)) {
			if err := x.awaitRoom(ctx, rebuilding); err != nil {
				return false, err
			}
			r, began := replicas[id], time.Now()
			x.compareTerms(ctx, r)
			left, failed := x.follow(r)
			walked := 0
			if failed == nil && !r.indexing.searchable.Load() {
				var goesOn bool
				walked, goesOn, failed = x.rebuild(ctx, r)
				left, whole = left || goesOn, whole && r.indexing.searchable.Load()
			}
			more = more || left
			if !errors.Is(failed, storage.ErrDropped) {
				err = errors.Join(err, failed)
			}
			if paced && x.host.Workers.Scheduler.Pacing() { // an idle node rebuilds at full speed, whatever the copy rate
				err = errors.Join(err, x.host.Workers.Scheduler.Spend(ctx, background.Index, time.Since(began)),
					x.host.Workers.Scheduler.WaitBytes(ctx, background.Index, walked*rebuildBytes, followEvery))
			}
		}
		if rebuilding && whole {
			// Only a memtable records that the rebuild is complete, so a crash would repeat it, even days later.
			err = errors.Join(err, x.host.Store.StartFlush())
		}
	}
	return whole, err
}

// awaitRoom blocks until the engine's buffer is below the loop's limit. An idle node that is rebuilding may buffer
// a batch for each core, and the next ones.
func (x *Indexer) awaitRoom(ctx context.Context, rebuilding bool) error {
	limit := maxWaiting * 2 / 3
	if rebuilding && !x.host.Workers.Scheduler.Pacing() {
		limit = max(limit, 2*x.host.Index.RebuildBatch())
	}
	for ctx.Err() == nil && x.host.Index.Lag().Queued > limit {
		pacing.SleepOn(ctx, x.host.Clock.Base, 20*time.Millisecond)
	}
	return ctx.Err()
}

// Sync blocks until all visible changes are indexed and flushed to disk.
func (x *Indexer) Sync(ctx context.Context) error {
	for {
		whole, err := x.drain(ctx, false)
		if err == nil {
			err = FromIndex(x.host.Index.Flush(ctx))
		}
		if whole || err != nil {
			return err
		}
		pacing.SleepOn(ctx, x.host.Clock.Base, LeaderPoll)
	}
}

// Remaining estimates the time until the index has caught up. It returns 0 if the index is keeping up.
func (x *Indexer) Remaining() (longest time.Duration) {
	for _, r := range *x.replicas.Load() {
		if !r.isIndexed() {
			longest = max(longest, time.Duration(r.indexing.remaining.Load()))
		}
	}
	return longest
}

// Unindexed returns the replicas whose index cannot serve searches, sorted by ID, and the share of their slots that has
// been rebuilt.
func (x *Indexer) Unindexed() (ids []ShardID, done float64) {
	var slots, walked int32
	for id, r := range *x.replicas.Load() {
		if r.isIndexed() {
			continue
		}
		b := r.State.Bounds()
		ids = append(ids, id)
		slots += int32(b.High-b.Low) + 1
		walked += r.indexing.walked.Load()
	}
	slices.Sort(ids)
	return ids, float64(walked) / float64(max(slots, 1))
}

// follow feeds the next batch of a replica's queue to the engine, and reports whether more is visible.
func (x *Indexer) follow(r *Replica) (more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	visible, now := r.Visible.Load(), x.host.Clock.Base.Now()
	if more, err = x.feedBatch(r, visible); !more {
		r.indexing.backlog = progress{}
		r.indexing.lagging.Store(r.indexing.lagging.Load() && err != nil)
		return false, err
	}
	if r.indexing.backlog.began.IsZero() {
		r.indexing.backlog = progress{now, r.indexing.followed.Load()}
	}
	if r.indexing.searchable.Load() {
		r.indexing.remaining.Store(r.indexing.backlog.remaining(now, r.indexing.followed.Load(), visible))
	}
	return true, nil
}

// catchUp feeds the queue to the engine up to the view's index, for a search that began in epoch. It returns
// errNotIndexed if it cannot.
func (x *Indexer) catchUp(r *Replica, epoch uint64, view *storage.View) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !r.isIndexed() || r.indexing.epoch.Load() != epoch || r.indexing.paused || view.At() < r.indexing.ahead {
		return errNotIndexed
	}
	for portions := 0; r.indexing.followed.Load() < view.At(); portions++ {
		if portions == maxSearchBatches || x.host.Index.Lag().Queued > maxWaiting {
			r.indexing.lagging.Store(true)
			x.wake()
			return errNotIndexed
		}
		before := r.indexing.followed.Load()
		if _, err := x.feedBatch(r, view.At()); err != nil || r.indexing.followed.Load() == before {
			return errNotIndexed
		}
	}
	if now, then := r.State.Bounds(), view.Bounds(); now.Generation != then.Generation {
		return ErrNoReplica // after a split, the queue omits slots that the view still has
	}
	return nil
}

// feedBatch feeds the engine one batch of the queue, up to the visible index to, and reports whether more remains. The
// caller must hold mu.
func (x *Indexer) feedBatch(r *Replica, to uint64) (more bool, err error) {
	from := r.indexing.followed.Load()
	if from >= to || r.indexing.paused || r.State.Bounds().MergeTarget != 0 { // a frozen shard's queue passes to the surviving shard
		return false, nil
	}
	var updates []index.Update
	var view *storage.View
	reached, read := index.Position{Shard: uint16(r.ID), Index: from}, 0
	for queued, err := range r.State.Queue(from, to) {
		if err != nil {
			return false, err
		}
		if more = read >= indexBatchSize && queued.Index > reached.Index; more {
			break
		}
		read, reached.Index = read+1, queued.Index
		profile, made := x.Profile(queued.Key.Table), x.host.Workers.Recalled.Documents[queued.Key.Table]
		b := r.State.Bounds()
		if queued.Wipe {
			updates = nil
			if err := x.host.Index.Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: reached.Shard, Index: queued.Index - 1}); err != nil {
				return false, FromIndex(err)
			}
			continue
		} else if profile == nil || !b.Owns(queued.Key.Slot()) {
			continue
		}
		u := index.Update{Slot: uint16(queued.Key.Slot()), ID: candidates.DocumentID(queued.Key), Profile: profile.Number, Document: queued.Document}
		u.SameTerms = queued.SameTerms
		if made != nil && view == nil {
			if view, err = r.State.View(r.Visible.Load()); errors.Is(err, storage.ErrCollected) {
				return false, nil // the visible index is about to advance and wake the loop
			} else if err != nil {
				return false, err
			}
			defer view.Close()
		}
		if made != nil && !view.Bounds().Owns(queued.Key.Slot()) {
			return false, nil // wait for the split or merge to become visible
		}
		if made != nil {
			now, exists, err := view.Get(queued.Key)
			u.SkipsStates = now.Index != queued.Index
			if err != nil {
				return false, err
			} else if exists {
				u.Document = made(now)
			}
			if queued.First && !u.SkipsStates && len(u.Document) == 0 {
				continue // a needless deletion would make bleve search every segment
			}
		}
		updates = append(updates, u)
	}
	if !more {
		reached.Index = to
	}
	if read > 0 {
		if err := x.host.Index.Append(updates, reached); err != nil {
			return false, FromIndex(err)
		}
	}
	r.indexing.followed.Store(reached.Index)
	return more, nil
}

// Persisted truncates a shard's queue after the engine has made it durable up to a log index.
func (x *Indexer) Persisted(id uint16, upTo uint64) {
	r := (*x.replicas.Load())[ShardID(id)]
	if r == nil {
		return
	}
	r.life.RLock()
	defer r.life.RUnlock()
	if upTo = min(upTo, r.indexing.followed.Load()); r.Ctx.Err() != nil || upTo == 0 { // the notification may be for an earlier replica
		return
	}
	// Record the truncation first. A crash in between then only makes the check at startup stricter than necessary.
	err := r.State.SetLocal(droppedNote, binary.AppendUvarint(nil, upTo))
	if err == nil {
		err = r.State.DropQueue(upTo)
	}
	if err != nil && !errors.Is(err, storage.ErrDropped) {
		x.host.Log.Error("cannot truncate the search index queue", "shard", id, "error", err)
	}
}
