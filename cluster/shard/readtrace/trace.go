package readtrace

import (
	"context"
	"sync/atomic"
)

// Events is a set of things that happened during a request.
type Events uint32

const (
	// Viewed means that the request read records.
	Viewed Events = 1 << iota
	// Searched means that the request ran a search.
	Searched
	// Wrote means that the request is a write, or ran a transaction although its operation is a read.
	Wrote
	// Waited means that the request waited for a node in another data centre.
	Waited
)

// Trace collects the events and waits of one request. It is also the context that carries them, which saves an
// allocation. It is safe for concurrent use. A nil Trace records nothing.
type Trace struct {
	context.Context
	events atomic.Uint32
	// storeMicros is kept apart from the ledger, so that a read that misses the caches needs none.
	storeMicros atomic.Uint32
	// ledger is nil until the first wait.
	ledger atomic.Pointer[ledger]
}

type traceKey struct{}

// New returns a child of ctx with an empty trace.
func New(ctx context.Context) *Trace { return &Trace{Context: ctx} }

// From returns the innermost trace of ctx, or nil.
func From(ctx context.Context) *Trace {
	t, _ := ctx.Value(traceKey{}).(*Trace)
	return t
}

// Value implements [context.Context].
func (t *Trace) Value(key any) any {
	if key == (traceKey{}) {
		return t
	}
	return t.Context.Value(key)
}

// Note adds events to the trace.
func (t *Trace) Note(events Events) {
	if t != nil {
		t.events.Or(uint32(events))
	}
}

// Has reports whether any of the events has been noted.
func (t *Trace) Has(events Events) bool { return t != nil && Events(t.events.Load())&events != 0 }
