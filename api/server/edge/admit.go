package edge

import (
	"context"
	"errors"
	"time"

	"vertebra/cluster/admission"
	"vertebra/cluster/shard/readtrace"
)

// class determines what admits a request. Health checks and admin requests need no admission.
type class uint8

const (
	// classRead is for linearizable reads and searches.
	classRead class = iota
	// classBounded is for reads that may be stale, which even an isolated node can serve.
	classBounded
	// classWrite is for transactions.
	classWrite
)

// String returns the metric label of the class.
func (c class) String() string { return [...]string{"read", "bounded", "write"}[c] }

// ticket describes work that needs admission.
type ticket struct {
	class       class
	application string
	// batched is the number of a batch's operations that run as one, or 0 for a request of its own. Batched work waits
	// where a request would be rejected, because outstanding batches already slow the client.
	batched int
}

// permit is the admission of a read, which has a flow, or of a write, which has a place.
type permit struct {
	edge  *Edge
	class class
	flow  *flow
	place *admission.Place
}

// admit admits a request, an operation of a batch or a group of loads. The queue alone bounds writes, and the gate
// alone bounds reads. A write can wait at these points, in this order:
//
//  1. An HTTP/1 connection that may carry a write passes a turnstile before it is parsed ([Edge.HTTPListener]). A
//     stream instead waits for one of its Limits.StreamBatches, and its batch for a place in the queue of batches.
//  2. While requests arrive, a load waits for the background scheduler.
//  3. The write waits here for a place. A request is rejected if the queue is full, from its headers if possible (see
//     rejection). A load's deadline begins after this wait.
//  4. After authentication and the rate limits, it waits for this node's earlier writes to its subject.
//  5. When it waits for another node, it may give up its place ([admission.Yield]). If it is forwarded, it waits in
//     the leader's queue of forwarded writes.
//  6. It waits in the shard's queue of proposals, and then until it is committed and visible.
//
// No write goes back to an earlier point, so the waits cannot form a cycle. A read waits only at the gate, and only if
// it is batched.
func (e *Edge) admit(ctx context.Context, t ticket) (p permit, err error) {
	if t.class == classWrite || t.batched > 0 {
		defer readtrace.From(ctx).Since(readtrace.Admission, time.Now())
	}
	p = permit{edge: e, class: t.class}
	switch {
	case t.class == classWrite && t.batched > 0:
		p.place, err = e.writes.single.Wait(ctx, t.application, t.batched)
	case t.class == classWrite:
		p.place, err = e.writes.single.Enter(ctx, t.application)
	case t.batched > 0:
		p.flow, err = e.gate.queue(ctx, t.class, t.application)
	default:
		p.flow, err = e.gate.enter(t.class, t.application)
	}
	if err != nil && t.batched == 0 {
		e.metrics.shed.WithLabelValues(t.class.String()).Inc()
	}
	if errors.Is(err, admission.ErrFull) {
		err = ErrTooManyCalls
	}
	return p, err
}

// enter admits a request as one of the application that last used its credentials. Authentication happens after
// admission, and a flood of anonymous requests must not lock out known clients.
func (e *Edge) enter(ctx context.Context, c class, x *Exchange) (permit, error) {
	e.scheduler.NoteRequest()
	e.writes.note(c)
	return e.admit(ctx, ticket{class: c, application: e.credentials.application(x)})
}

// leave returns the permit. It does nothing if admission has failed.
func (p *permit) leave() {
	if p.flow != nil {
		p.edge.gate.leave(p.class, p.flow)
	}
	p.place.Leave()
}

// identified charges the permit and the request to the authenticated application.
func (p *permit) identified(ctx context.Context, x *Exchange, op operation, application string) (err error) {
	if p.flow != nil {
		p.flow, err = p.edge.gate.move(p.class, p.flow, application)
	} else if !p.place.Move(application) {
		err = ErrTooManyCalls
	}
	if err != nil {
		p.edge.metrics.shed.WithLabelValues(p.class.String()).Inc()
		return err
	}
	return p.edge.rates.take(ctx, x, op, application)
}
