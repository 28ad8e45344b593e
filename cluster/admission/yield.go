package admission

import (
	"context"
	"time"
)

type placeKey struct{}

// Context returns a context through which [Yield] finds the place. For a nil place it returns ctx.
//
// If the place is a batch's, the writes that call [Queue.Wait] with that context are its parts. The batch counts as
// distant when none of them has a place or waits for one.
func (p *Place) Context(ctx context.Context) context.Context {
	if p == nil {
		return ctx
	}
	return context.WithValue(ctx, placeKey{}, p)
}

// placeOf returns the place of ctx, or nil.
func placeOf(ctx context.Context) *Place {
	p, _ := ctx.Value(placeKey{}).(*Place)
	return p
}

// Yield reports that the write of ctx, if there is one, now waits for another node. Across data centres, another write
// then gets its place, unless more writes are waiting than the distance explains. The caller must still call Leave.
func Yield(ctx context.Context) {
	if p := placeOf(ctx); p != nil && p.yield() {
		p.leaveBatch()
	}
}

// yield gives up the place if the distance explains one more waiting write, and reports whether it did.
func (p *Place) yield() bool {
	q := p.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.element == nil || q.distant >= q.limit.distant() {
		return false
	}
	q.vacate(p)
	p.distant = true
	q.distant++
	q.serve(time.Now())
	return true
}

// joinBatch makes the write a part of a batch, which may be nil.
func (p *Place) joinBatch(batch *Place) {
	if batch != nil {
		batch.parts.Add(1)
		p.batch.Store(batch)
	}
}

// leaveBatch records that the write no longer needs its batch to hold a place.
func (p *Place) leaveBatch() {
	if batch := p.batch.Swap(nil); batch != nil && batch.parts.Add(-1) == 0 {
		batch.yield()
	}
}
