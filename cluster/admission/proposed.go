package admission

import (
	"context"
	"time"
)

type placeKey struct{}

// Context returns a context through which [Proposed] finds the place. For a nil place it returns ctx.
func (p *Place) Context(ctx context.Context) context.Context {
	if p == nil {
		return ctx
	}
	return context.WithValue(ctx, placeKey{}, p)
}

// Proposed reports that the write of ctx, if there is one, now waits for its shard. Across data centres, another write
// then gets its place, unless more writes are waiting than the distance explains. The caller must still call Leave.
func Proposed(ctx context.Context) {
	p, ok := ctx.Value(placeKey{}).(*Place)
	if !ok {
		return
	}
	q := p.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.element == nil || q.distant >= q.limit.proposals() {
		return
	}
	q.remove(p)
	p.distant = true
	q.distant++
	q.serve(time.Now())
}
