package indexer

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard/candidates"
	"vertebra/consensus/pacing"
	"vertebra/index"
	"vertebra/index/engine"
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
// A search that needs the index performs step 1 itself, up to its views (CatchUp). If the backlog is too large, the
// replica is marked as lagging, and searches avoid its index until the loop catches up.
//
// mu is held from reading a batch until it is appended. The engine therefore receives each record's versions in
// order, even if a split or merge moves the record to another queue. A rebuild reads without mu, so that it does not
// delay the searches of other shards. It suspends its replica's queue meanwhile, and discards what it has read if the
// shard's slots have changed.
type Indexer struct {
	config Config
	tables []record.Table // those that have documents, sorted
	kick   chan struct{}

	mu sync.Mutex
	// replicas holds the data shards' replicas. The map is copied on write, under mu.
	replicas atomic.Pointer[map[storage.ShardID]*Replica]
	// noting makes reading QueueBaseName and setting searchable atomic.
	noting sync.Mutex
	// damaged is set when a search cannot read the index. The node then exits, and until it does, other nodes serve the
	// searches.
	damaged atomic.Bool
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
	// rebuildPoll replaces followEvery while a replica's rebuild cannot begin yet, because searches wait for it.
	rebuildPoll = 50 * time.Millisecond
	// indexBatchSize is the approximate number of queue items in a batch.
	indexBatchSize = 256
	// maxSearchBatches is the maximum number of batches that a search processes.
	maxSearchBatches = 32
	// maxWaiting limits the updates buffered in the engine. The loop leaves a third of it for searches.
	maxWaiting = 45_000
	// syncPoll is how often Sync looks at a replica that cannot be rebuilt yet.
	syncPoll = 15 * time.Millisecond
)

// droppedNote is the local key that records how far the index queue has been truncated.
const droppedNote = "index.dropped"

// ErrBehind means that a search needs an index that is being rebuilt or is far behind.
var ErrBehind = errors.New("indexer: the search index is behind")

// ErrReshaped means that the shard has been split or merged since a search opened its view.
var ErrReshaped = errors.New("indexer: the shard's slots have changed")

// Clock tells the time, which need not be the system's.
type Clock interface {
	pacing.Clock
	Now() time.Time
}

// Config configures an [Indexer].
type Config struct {
	// Profiles describes the tables whose documents are stored, and Recalled those whose documents are derived.
	Profiles map[record.Table]*index.Profile
	Recalled candidates.RecallIndexing
	// Store and Engine are opened after the Indexer is created, and before any replica is.
	Store     func() *storage.Store
	Engine    func() *engine.Engine
	Scheduler *background.Scheduler
	Clock     Clock
	Log       *slog.Logger
}

// New returns an Indexer without replicas.
func New(c Config) *Indexer {
	x := &Indexer{config: c, kick: make(chan struct{}, 1)}
	x.tables = slices.AppendSeq(slices.Collect(maps.Keys(c.Profiles)), maps.Keys(c.Recalled.Documents))
	slices.Sort(x.tables)
	x.replicas.Store(&map[storage.ShardID]*Replica{})
	return x
}

// Replicas returns the number of open replicas.
func (x *Indexer) Replicas() int { return len(*x.replicas.Load()) }

// MarkDamaged records that a search could not read the index, after which no replica serves searches.
func (x *Indexer) MarkDamaged() { x.damaged.Store(true) }

// Profiles returns the profiles of all indexed documents.
func (x *Indexer) Profiles() []*index.Profile {
	all := slices.Collect(maps.Values(x.config.Profiles))
	if x.config.Recalled.Profile != nil {
		all = append(all, x.config.Recalled.Profile)
	}
	return all
}

// Profile returns the profile of a table's documents, or nil if the table is not indexed.
func (x *Indexer) Profile(table record.Table) *index.Profile {
	if x.config.Recalled.Documents[table] != nil {
		return x.config.Recalled.Profile
	}
	return x.config.Profiles[table]
}

// compareTerms lets a replica's later changes skip bleve if their terms are unchanged. That must wait until the shard
// is reindexed, because reindexing omits recently changed records, which would then keep an older release's terms.
func (x *Indexer) compareTerms(ctx context.Context, r *Replica) {
	ctx, cancel := context.WithCancel(ctx)
	cancel() // an unreadable replica must not block the indexing loop
	if !r.HasAllTerms(ctx) {
		return
	}
	r.State.CompareTerms(func(table record.Table, before, after []byte) bool {
		profile := x.config.Profiles[table]
		return profile != nil && profile.SameTerms(before, after)
	})
}

// Open registers a data shard's replica. It must be called before any entry is applied.
func (x *Indexer) Open(r *Replica, source Source) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	r.Source = source
	target, applied, b := x.config.Engine(), r.State.AppliedIndex(), r.State.Bounds()
	r.queuedAfter = applied
	note, err := r.State.Local(droppedNote)
	dropped, _ := binary.Uvarint(note)
	switch has := target.Indexed(uint16(r.ID)); {
	case err != nil:
	case applied == 0:
		err = errors.Join(target.Wipe(uint16(b.Low), uint16(b.High), engine.Position{Shard: uint16(r.ID)}), r.State.SetQueueBaseName(target.Name(), b.Generation))
	case has < dropped: // the index was rolled back
		err = r.State.SetQueueBaseName("", b.Generation)
	default:
		// Index replayed entries again: an older version of a record may arrive from a queue that a merge had emptied.
		r.ahead = has
		r.followed.Store(min(has, applied))
	}
	if err != nil {
		return err
	}
	replicas := maps.Clone(*x.replicas.Load())
	replicas[r.ID] = r
	x.replicas.Store(&replicas)
	return x.UpdateSearchable(r)
}

// Close unregisters a replica.
func (x *Indexer) Close(r *Replica) {
	if !r.isOpened() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	r.paused = true
	if replicas := maps.Clone(*x.replicas.Load()); replicas[r.ID] == r {
		delete(replicas, r.ID)
		x.replicas.Store(&replicas)
	}
}

// UpdateSearchable sets searchable from the store's QueueBaseName value. Call it whenever that value changes.
func (x *Indexer) UpdateSearchable(r *Replica) error {
	if !r.isOpened() {
		return nil
	}
	x.noting.Lock()
	defer x.noting.Unlock()
	name, err := r.State.QueueBaseName()
	if name != x.config.Engine().Name() {
		r.epoch.Add(1)
		if r.searchable.Load() || r.lostAt.Load() == nil {
			now := x.config.Clock.Now()
			r.lostAt.Store(&now)
			r.missed.Store(false)
		}
	}
	r.searchable.Store(name == x.config.Engine().Name())
	x.Wake()
	return err
}

// Serves reports whether searches can use the index for a replica.
func (x *Indexer) Serves(r *Replica) bool {
	return r.searchable.Load() && !r.lagging.Load() && !x.damaged.Load()
}

// BeginSearch returns the epoch to pass to [Indexer.CatchUp], or ErrBehind if the replica's index cannot be used.
func (x *Indexer) BeginSearch(r *Replica) (epoch uint64, err error) {
	epoch = r.epoch.Load()
	if !x.Serves(r) {
		r.missed.Store(true)
		return 0, ErrBehind
	}
	return epoch, nil
}

// Wake signals the loop that there may be work.
func (x *Indexer) Wake() {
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
		whole, err := x.drain(ctx, true)
		if err != nil && ctx.Err() == nil {
			x.config.Log.Error("cannot update the search index; will retry", "error", err)
			x.Wake()
		}
		pause := followEvery
		if err == nil && !whole {
			pause = rebuildPoll
		}
		pacing.SleepOn(ctx, x.config.Clock, pause)
	}
}

// drain feeds all visible changes to the engine, and reports whether every replica is then searchable.
func (x *Indexer) drain(ctx context.Context, paced bool) (whole bool, err error) {
	for more := true; more && err == nil; {
		more, whole = false, true
		replicas := *x.replicas.Load()
		rebuilding := slices.ContainsFunc(slices.Collect(maps.Values(replicas)), func(r *Replica) bool { return !r.IsSearchable() })
		for _, id := range slices.Sorted(maps.Keys(replicas)) {
			if err := x.awaitRoom(ctx, rebuilding); err != nil {
				return false, err
			}
			r, began := replicas[id], time.Now()
			x.compareTerms(ctx, r)
			left, failed := x.follow(r)
			if failed == nil && !r.searchable.Load() {
				var goesOn bool
				goesOn, failed = x.rebuild(ctx, r)
				left, whole = left || goesOn, whole && r.searchable.Load()
			}
			more = more || left
			if !errors.Is(failed, storage.ErrDropped) {
				err = errors.Join(err, failed)
			}
			if paced {
				err = errors.Join(err, x.config.Scheduler.Spend(ctx, background.Index, time.Since(began)))
			}
		}
		if rebuilding && whole {
			// Only a memtable records that the rebuild is complete, so a crash would repeat it, even days later.
			err = errors.Join(err, x.config.Store().StartFlush())
		}
	}
	return whole, err
}

// awaitRoom blocks until the engine's buffer is below the loop's limit. An idle node that is rebuilding may buffer
// a batch for each core, and the next ones.
func (x *Indexer) awaitRoom(ctx context.Context, rebuilding bool) error {
	limit := maxWaiting * 2 / 3
	if rebuilding && !x.config.Scheduler.Pacing() {
		limit = max(limit, 2*x.config.Engine().RebuildBatch())
	}
	for ctx.Err() == nil && x.config.Engine().Lag().Queued > limit {
		pacing.SleepOn(ctx, x.config.Clock, 20*time.Millisecond)
	}
	return ctx.Err()
}

// Sync blocks until all visible changes are indexed and flushed to disk.
func (x *Indexer) Sync(ctx context.Context) error {
	for {
		whole, err := x.drain(ctx, false)
		if err == nil {
			err = x.config.Engine().Flush(ctx)
		}
		if whole || err != nil {
			return err
		}
		pacing.SleepOn(ctx, x.config.Clock, syncPoll)
	}
}

// follow feeds the next batch of a replica's queue to the engine, and reports whether more is visible.
func (x *Indexer) follow(r *Replica) (more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	visible, now := r.Visible(), x.config.Clock.Now()
	if more, err = x.feedBatch(r, visible); !more {
		r.backlog = progress{}
		r.lagging.Store(r.lagging.Load() && err != nil)
		return false, err
	}
	if r.backlog.began.IsZero() {
		r.backlog = progress{now, r.followed.Load()}
	}
	if r.searchable.Load() {
		r.remaining.Store(r.backlog.remaining(now, r.followed.Load(), visible))
	}
	return true, nil
}

// CatchUp feeds the queue to the engine up to the view's index, for a search that began in epoch. It returns
// ErrBehind or ErrReshaped if it cannot.
func (x *Indexer) CatchUp(r *Replica, epoch uint64, view *storage.View) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.Serves(r) || r.epoch.Load() != epoch || r.paused || view.At() < r.ahead {
		return ErrBehind
	}
	for portions := 0; r.followed.Load() < view.At(); portions++ {
		if portions == maxSearchBatches || x.config.Engine().Lag().Queued > maxWaiting {
			r.lagging.Store(true)
			x.Wake()
			return ErrBehind
		}
		before := r.followed.Load()
		if _, err := x.feedBatch(r, view.At()); err != nil || r.followed.Load() == before {
			return ErrBehind
		}
	}
	if now, then := r.State.Bounds(), view.Bounds(); now.Generation != then.Generation {
		return ErrReshaped // after a split, the queue omits slots that the view still has
	}
	return nil
}

// feedBatch feeds the engine one batch of the queue, up to the visible index to, and reports whether more remains. The
// caller must hold mu.
func (x *Indexer) feedBatch(r *Replica, to uint64) (more bool, err error) {
	from := r.followed.Load()
	if from >= to || r.paused || r.stepping || r.State.Bounds().MergeTarget != 0 { // a frozen shard's queue passes to the surviving shard
		return false, nil
	}
	var updates []engine.Update
	var view *storage.View
	reached, read := engine.Position{Shard: uint16(r.ID), Index: from}, 0
	for queued, err := range r.State.Queue(from, to) {
		if err != nil {
			return false, err
		}
		if more = read >= indexBatchSize && queued.Index > reached.Index; more {
			break
		}
		read, reached.Index = read+1, queued.Index
		profile, made := x.Profile(queued.Key.Table), x.config.Recalled.Documents[queued.Key.Table]
		b := r.State.Bounds()
		if queued.Wipe {
			updates = nil
			if err := x.config.Engine().Wipe(uint16(b.Low), uint16(b.High), engine.Position{Shard: reached.Shard, Index: queued.Index - 1}); err != nil {
				return false, err
			}
			continue
		} else if profile == nil || !b.Owns(queued.Key.Slot()) {
			continue
		}
		u := engine.Update{Slot: uint16(queued.Key.Slot()), ID: candidates.DocumentID(queued.Key), Profile: profile.Number, Document: queued.Document}
		u.SameTerms = queued.SameTerms
		if made != nil && view == nil {
			if view, err = r.State.View(r.Visible()); errors.Is(err, record.ErrCollected) {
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
		if err := x.config.Engine().Append(updates, reached); err != nil {
			return false, err
		}
	}
	r.followed.Store(reached.Index)
	return more, nil
}

// Persisted truncates a shard's queue after the engine has made it durable up to a log index.
func (x *Indexer) Persisted(id uint16, upTo uint64) {
	r := (*x.replicas.Load())[storage.ShardID(id)]
	if r == nil {
		return
	}
	r.KeepOpen.Lock()
	defer r.KeepOpen.Unlock()
	if upTo = min(upTo, r.followed.Load()); r.Ctx.Err() != nil || upTo == 0 { // the notification may be for an earlier replica
		return
	}
	// Record the truncation first. A crash in between then only makes the check at startup stricter than necessary.
	err := r.State.SetLocal(droppedNote, binary.AppendUvarint(nil, upTo))
	if err == nil {
		err = r.State.DropQueue(upTo)
	}
	if err != nil && !errors.Is(err, storage.ErrDropped) {
		x.config.Log.Error("cannot truncate the search index queue", "shard", id, "error", err)
	}
}
