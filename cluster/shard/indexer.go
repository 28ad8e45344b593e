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
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Indexer keeps a node's search index current, beside the write path. Applying an entry leaves what changed in the store's queue,
// and nothing more. One loop for all replicas then
//
//  1. follows: gives the engine what is visible of each queue, a portion at a time
//  2. rebuilds: where a queue does not continue the index (storage.Shard.QueueContinues), walks through the shard's records
//  3. rests, so that it stays within the share of background work
//
// A search that needs the index takes step 1 itself, up to its views (catchUp). If that would be too much, the replica is behind
// until the loop has caught up, and searches do without it.
//
// mu is held for each portion, from reading it to appending it. So the engine gets the states of a record in their order, also
// where a split or a merge has moved the record from one queue to another.
type Indexer struct {
	host *Host
	kick chan struct{}

	mu sync.Mutex
	// replicas are those of the data shards. The map is replaced under mu, and never changed.
	replicas atomic.Pointer[map[ShardID]*Replica]
	// noting is held from reading which index a queue continues to setting Searchable by it.
	noting sync.Mutex
	// damaged: a search could not read the index. The node ends for that, and others search until it has.
	damaged atomic.Bool
}

// indexed is how a replica stands with the search index.
type indexed struct {
	// Searchable: the index has all of the shard but what the store's queue has. lagging: that is too much for a search.
	Searchable, lagging atomic.Bool
	// epoch counts how often the shard's documents were removed: a search that began before has to do without them.
	epoch atomic.Uint64
	// remaining is the estimate of how long it takes until the replica is searchable and keeps up.
	remaining atomic.Int64
	// followed is the log index up to which the engine has been given the queue. It is raised under Indexer.mu.
	followed atomic.Uint64

	// The rest is Indexer.mu's. ahead is how far the index was at the start, when the state may have lost more than it.
	ahead   uint64
	paused  bool
	walk    *walk
	backlog progress
}

// progress is where some work stood when it began.
type progress struct {
	began time.Time
	from  uint64
}

// remaining estimates how long the work takes from at to an end.
func (p progress) remaining(now time.Time, at, end uint64) int64 {
	return int64(float64(now.Sub(p.began)) * float64(end-min(at, end)) / float64(max(at-min(p.from, at), 1)))
}

const (
	// followEvery is how long changes gather in the store before the loop reads them.
	followEvery = 500 * time.Millisecond
	// portion is about how many elements of a queue are given to the engine at once.
	portion = 256
	// searchPortions is how many of them a search reads at most.
	searchPortions = 32
	// maxWaiting bounds the updates that wait in the engine's memory. The loop leaves a third of it to searches.
	maxWaiting = 45_000
)

// droppedNote is this node's note of how far the store's queue was dropped.
const droppedNote = "index.dropped"

// Begin comes before all else.
func (x *Indexer) Begin(h *Host) {
	x.host, x.kick = h, make(chan struct{}, 1)
	x.replicas.Store(&map[ShardID]*Replica{})
}

// Profiles are those of all documents in the index.
func (x *Indexer) Profiles() []*index.Profile {
	all := slices.Collect(maps.Values(x.host.Profiles))
	if x.host.Recalled.Profile != nil {
		all = append(all, x.host.Recalled.Profile)
	}
	return all
}

// Profile is that of a table's documents; nil for a table that is not in the index.
func (x *Indexer) Profile(table record.Table) *index.Profile {
	if x.host.Recalled.Documents[table] != nil {
		return x.host.Recalled.Profile
	}
	return x.host.Profiles[table]
}

// open takes up a replica of a data shard, before anything is applied to it.
func (x *Indexer) open(r *Replica) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	engine, applied, b := x.host.Index, r.State.AppliedIndex(), r.State.Bounds()
	note, err := r.State.Local(droppedNote)
	dropped, _ := binary.Uvarint(note)
	switch has := engine.Indexed(uint16(r.ID)); {
	case err != nil:
	case applied == 0:
		err = errors.Join(engine.Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: uint16(r.ID)}), r.State.SetQueueContinues(engine.Name(), b.Generation))
	case has < dropped: // the index has gone back
		err = r.State.SetQueueContinues("", b.Generation)
	default:
		// What is applied again is given again: an earlier state of its record may come from a queue that a merge has emptied.
		r.ahead = has
		r.followed.Store(min(has, applied))
	}
	if err != nil {
		return err
	}
	replicas := maps.Clone(*x.replicas.Load())
	replicas[r.ID] = r
	x.replicas.Store(&replicas)
	return x.recall(r)
}

// close lets go of a replica.
func (x *Indexer) close(r *Replica) {
	if r.settings != nil {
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

// recall sets Searchable by the store's note. It follows each change of the note.
func (x *Indexer) recall(r *Replica) error {
	x.noting.Lock()
	defer x.noting.Unlock()
	name, err := r.State.QueueContinues()
	if name != x.host.Index.Name() {
		r.epoch.Add(1)
	}
	r.Searchable.Store(name == x.host.Index.Name())
	x.wake()
	return err
}

// isIndexed reports whether a search may ask the index about the shard.
func (r *Replica) isIndexed() bool {
	return r.Searchable.Load() && !r.lagging.Load() && !r.Host.Indexer.damaged.Load()
}

// wake tells the loop that there may be work.
func (x *Indexer) wake() {
	select {
	case x.kick <- struct{}{}:
	default:
	}
}

// Run is the loop.
func (x *Indexer) Run(ctx context.Context) {
	for {
		select {
		case <-x.kick:
		case <-ctx.Done():
			return
		}
		if _, err := x.drain(ctx, true); err != nil && ctx.Err() == nil {
			x.host.Log.Error("the search index cannot be kept current now", "error", err)
			x.wake()
		}
		select {
		case <-x.host.Clock.Base.After(followEvery):
		case <-ctx.Done():
		}
	}
}

// drain works until the engine has all that is visible, and reports whether all replicas are searchable then.
func (x *Indexer) drain(ctx context.Context, paced bool) (whole bool, err error) {
	for more := true; more && err == nil; {
		more, whole = false, true
		replicas := *x.replicas.Load()
		for _, id := range slices.Sorted(maps.Keys(replicas)) {
			if err := x.awaitRoom(ctx); err != nil {
				return false, err
			}
			r, began := replicas[id], time.Now()
			left, failed := x.follow(r)
			walked := 0
			if failed == nil && !r.Searchable.Load() {
				var goesOn bool
				walked, goesOn, failed = x.rebuild(ctx, r)
				left, whole = left || goesOn, whole && r.Searchable.Load()
			}
			if more = more || left; !errors.Is(failed, storage.ErrDropped) {
				err = errors.Join(err, failed)
			}
			if paced {
				err = errors.Join(err, x.host.Scheduler.Spend(ctx, background.Index, time.Since(began)),
					x.host.Scheduler.WaitBytes(ctx, background.Index, walked*rebuildBytes, followEvery))
			}
		}
	}
	return whole, err
}

// awaitRoom returns when the engine's queue has room for the loop.
func (x *Indexer) awaitRoom(ctx context.Context) error {
	for ctx.Err() == nil && x.host.Index.Lag().Queued > maxWaiting*2/3 {
		select {
		case <-x.host.Clock.Base.After(20 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Settle returns when bleve has on disk all that is visible of the replicas.
func (x *Indexer) Settle(ctx context.Context) error {
	for {
		whole, err := x.drain(ctx, false)
		if err == nil {
			err = FromIndex(x.host.Index.Flush(ctx))
		}
		if whole || err != nil {
			return err
		}
		select {
		case <-x.host.Clock.Base.After(LeaderPoll):
		case <-ctx.Done():
		}
	}
}

// Remaining estimates how long it takes until the index has all that is visible; 0 while it keeps up.
func (x *Indexer) Remaining() (longest time.Duration) {
	for _, r := range *x.replicas.Load() {
		if !r.isIndexed() {
			longest = max(longest, time.Duration(r.remaining.Load()))
		}
	}
	return longest
}

// follow gives the engine the next portion of a replica's queue, and reports whether more is visible.
func (x *Indexer) follow(r *Replica) (more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	visible, now := r.Visible.Load(), x.host.Clock.Base.Now()
	if more, err = x.give(r, visible); !more {
		r.backlog = progress{}
		r.lagging.Store(r.lagging.Load() && err != nil)
		return false, err
	}
	if r.backlog.began.IsZero() {
		r.backlog = progress{now, r.followed.Load()}
	}
	if r.Searchable.Load() {
		r.remaining.Store(r.backlog.remaining(now, r.followed.Load(), visible))
	}
	return true, nil
}

// catchUp gives the engine all that a view shows, for a search that began in an epoch. It returns errNotIndexed where it cannot.
func (x *Indexer) catchUp(r *Replica, epoch uint64, view *storage.View) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !r.isIndexed() || r.epoch.Load() != epoch || r.paused || view.At() < r.ahead {
		return errNotIndexed
	}
	for portions := 0; r.followed.Load() < view.At(); portions++ {
		if portions == searchPortions || x.host.Index.Lag().Queued > maxWaiting {
			r.lagging.Store(true)
			x.wake()
			return errNotIndexed
		}
		before := r.followed.Load()
		if _, err := x.give(r, view.At()); err != nil || r.followed.Load() == before {
			return errNotIndexed
		}
	}
	if now, then := r.State.Bounds(), view.Bounds(); now.Generation != then.Generation {
		return ErrNotHeld // a split: the queue was read without the slots that the view still has
	}
	return nil
}

// give gives the engine a portion of the queue up to a visible index, and reports whether there is more. The caller has mu.
func (x *Indexer) give(r *Replica, to uint64) (more bool, err error) {
	from := r.followed.Load()
	if from >= to || r.paused || r.State.Bounds().Into != 0 { // the merge hands a frozen shard's queue on
		return false, nil
	}
	var updates []index.Update
	var view *storage.View
	reached, read := index.Position{Shard: uint16(r.ID), Index: from}, 0
	for queued, err := range r.State.Queue(from, to) {
		if err != nil {
			return false, err
		}
		if more = read >= portion && queued.Index > reached.Index; more {
			break
		}
		read, reached.Index = read+1, queued.Index
		profile, made := x.Profile(queued.Key.Table), x.host.Recalled.Documents[queued.Key.Table]
		if b := r.State.Bounds(); queued.Wipe {
			updates = nil
			if err := x.host.Index.Wipe(uint16(b.Low), uint16(b.High), index.Position{Shard: reached.Shard, Index: queued.Index - 1}); err != nil {
				return false, FromIndex(err)
			}
			continue
		} else if profile == nil || !b.Owns(queued.Key.Slot()) {
			continue
		}
		u := index.Update{Slot: uint16(queued.Key.Slot()), ID: DocumentID(queued.Key), Profile: profile.Number, Document: queued.Document}
		if made != nil && view == nil {
			if view, err = r.State.View(r.Visible.Load()); errors.Is(err, storage.ErrCollected) {
				return false, nil // V is about to rise, which wakes the loop
			} else if err != nil {
				return false, err
			}
			defer view.Close()
		}
		if made != nil && !view.Bounds().Owns(queued.Key.Slot()) {
			return false, nil // a split or a merge has come between, after which V rises
		}
		if made != nil {
			now, exists, err := view.Get(queued.Key)
			if u.Skips = now.Index != queued.Index; err != nil {
				return false, err
			} else if exists {
				u.Document = made(now)
			}
			if queued.First && !u.Skips && len(u.Document) == 0 {
				continue // a deletion costs bleve a look into each segment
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
	r.followed.Store(reached.Index)
	return more, nil
}

// Persisted is told that the engine has a shard on disk up to a log index: the store need not queue that any longer.
func (x *Indexer) Persisted(id uint16, upTo uint64) {
	r := (*x.replicas.Load())[ShardID(id)]
	if r == nil {
		return
	}
	r.life.RLock()
	defer r.life.RUnlock()
	if upTo = min(upTo, r.followed.Load()); r.Ctx.Err() != nil || upTo == 0 { // it may be of a replica that was here before
		return
	}
	// The note is written first: should only it survive a crash, the index is asked for more than it needs to have.
	err := r.State.SetLocal(droppedNote, binary.AppendUvarint(nil, upTo))
	if err == nil {
		err = r.State.DropQueue(upTo)
	}
	if err != nil && !errors.Is(err, storage.ErrDropped) {
		x.host.Log.Error("index queue kept", "shard", id, "error", err)
	}
}
