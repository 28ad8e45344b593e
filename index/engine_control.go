package index

import (
	"context"
	"math"
)

// Flush returns when everything that was advanced before the call is on disk.
func (e *Engine) Flush(ctx context.Context) error {
	waiting := make(chan struct{})
	e.mu.Lock()
	err := e.usable()
	if err == nil {
		e.flush = append(e.flush, waiting)
		e.wake()
	}
	e.mu.Unlock()
	if err != nil {
		return err
	}
	return e.await(ctx, waiting)
}

// Reset forgets a shard: its documents, its queue and its position, which is 0
// then. It returns when that is on disk. Use it before a shard is fed again from
// the start, and when a replica has left the node. Updates appended meanwhile are
// kept and follow it.
func (e *Engine) Reset(ctx context.Context, shard uint16) error {
	e.mu.Lock()
	err := e.usable()
	waiting := e.resets[shard]
	if waiting == nil {
		waiting = make(chan struct{})
	}
	if err == nil {
		queued := 0
		for at := e.shard(shard).next; at.peek() != nil; at.skip() {
			queued++
		}
		e.shards[shard] = newShardQueue(0)
		e.dequeued(queued)
		e.resets[shard] = waiting
		e.wake()
	}
	e.mu.Unlock()
	if err != nil {
		return err
	}
	return e.await(ctx, waiting)
}

func (e *Engine) await(ctx context.Context, waiting <-chan struct{}) error {
	select {
	case <-waiting:
		return nil
	case <-e.stop:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Documents visits the documents of a shard that are in bleve, and not those that are only queued.
func (e *Engine) Documents(shard uint16, visit func(profile uint8, id string)) error {
	return e.guarded(func() error {
		ids, err := e.documentsOf(shard, math.MaxInt)
		for _, raw := range ids {
			if _, profile, id, ok := splitID([]byte(raw)); ok {
				visit(profile, id)
			}
		}
		return err
	})
}
