package expunge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/consensus/condlock"
	"vertebra/storage"
	"vertebra/storage/record"
)

// unlimited is the limit of a copy that brings no deleted bytes, and the index of a round that has not chosen its
// erasures yet.
const unlimited = math.MaxUint64

// copies keeps passes and incoming copies of shards apart. A copy's limit is the index up to which its source has
// expunged. A pass for a later erasure and such a copy never run at the same time. It is safe for concurrent use.
type copies struct {
	mu     condlock.Mutex
	limits map[base.ShardID]uint64
	// running is the worker's current round, or nil.
	running *round
}

// round is one search for due erasures, and the pass for them.
type round struct {
	index  uint64 // guarded by copies.mu
	cancel context.CancelFunc
	ended  chan struct{}
	// limit is the lowest limit of the copies at the start of the round, and limitedBy the shard of that copy.
	limit     uint64
	limitedBy base.ShardID
}

// beginRound registers a round, whose context a copy may cancel. The caller must call endRound.
func (c *copies) beginRound(ctx context.Context) (context.Context, *round) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	r := &round{index: unlimited, cancel: cancel, ended: make(chan struct{}), limit: unlimited}
	for id, limit := range c.limits {
		if limit < r.limit || limit == r.limit && id < r.limitedBy {
			r.limit, r.limitedBy = limit, id
		}
	}
	c.running = r
	return ctx, r
}

// choose records the last erasure of the round's pass.
func (c *copies) choose(r *round, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.index = index
}

func (c *copies) endRound(r *round) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = nil
	r.cancel()
	close(r.ended)
}

// limit lowers a copy's limit, and waits until no pass exceeds it.
func (c *copies) limit(ctx context.Context, id base.ShardID, index uint64) error {
	c.mu.Lock()
	c.limits[id] = min(c.limits[id], index)
	r := c.running
	exceeds := r != nil && r.index > index
	c.mu.Unlock()
	if !exceeds {
		return nil
	}
	r.cancel()
	select {
	case <-r.ended:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// discardAbandoned removes the parts that copies have left behind.
func (c *copies) discardAbandoned(store *storage.Store) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var active []storage.ShardID
	for id := range c.limits {
		active = append(active, storage.ShardID(id))
	}
	return store.DiscardImports(active)
}

// BeginCopy implements shard.Expunger.
func (w *Worker) BeginCopy(id base.ShardID) (end func()) {
	c := &w.copies
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limits[id] = unlimited
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.limits, id)
	}
}

// AdmitLayers implements shard.Expunger. The store lowers its own record afterwards, when it begins the import.
func (w *Worker) AdmitLayers(ctx context.Context, id base.ShardID, expunged uint64) error {
	if err := w.copies.limit(ctx, id, expunged); err != nil {
		return err
	}
	last, err := w.host.Store.LastRewrite()
	if err != nil {
		return err
	}
	err = w.update(ctx, func(stored record.ExpungeProgress) (record.ExpungeProgress, bool) {
		// A report of the store's last rewrite may still be on its way to the log. Any write makes it conflict.
		change := stored.Index > expunged || last.ID > expunged
		stored.Index = min(stored.Index, expunged)
		return stored, change
	})
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrLayersNotAdmitted, err)
	}
	return nil
}

// update replaces the node's progress in the control group with the result of change, if that returns true.
func (w *Worker) update(ctx context.Context, change func(record.ExpungeProgress) (record.ExpungeProgress, bool)) error {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	_, err := w.router.Update(ctx, w.key.Subject, record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
		var stored record.ExpungeProgress
		old, _, err := r.Get(w.key)
		if err := errors.Join(err, readJSON(r, w.key, &stored)); err != nil {
			return record.Mutation{}, err
		}
		next, changed := change(stored)
		if !changed {
			return record.Mutation{}, nil
		}
		body, err := json.Marshal(next)
		return record.Mutation{
			Reads:  []record.Read{{Key: w.key, Version: old.Version}},
			Writes: []record.Write{{Key: w.key, Version: old.Version + 1, Body: body}},
		}, err
	})
	return err
}
