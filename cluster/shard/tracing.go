package shard

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/transfer"
	"vertebra/consensus"
	"vertebra/consensus/transport"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Span names.
const (
	spanQueue     = "cluster/queue"   // waiting in the local subject queue
	spanTurn      = "cluster/turn"    // waiting in the leader's subject queue
	SpanPropose   = "cluster/propose" // proposing on the leader
	spanConfirm   = "cluster/proof"   // confirming leadership
	SpanRPCClient = "cluster/peer"    // client side of an RPC
	SpanRPCServer = "cluster/answer"  // server side of an RPC

	// SpanSnapshot covers a snapshot transfer. It is the root of its own trace, and is rare enough to be sampled
	// always.
	SpanSnapshot = "cluster/snapshot"
)

// Span is the trace span for one step of a request. The zero value is a free no-op. Spans record shards, data centres,
// durations and error kinds, but never subjects or error texts.
type Span struct{ span trace.Span }

// StartSpan starts an internal span if ctx is sampled. It never starts a trace, because frequent background work would drown
// out client requests.
func (h *Host) StartSpan(ctx context.Context, name string) (context.Context, Span) {
	return h.StartSpanKind(ctx, name, trace.SpanKindInternal)
}

// StartSpanKind starts a span of the given kind if ctx is sampled.
func (h *Host) StartSpanKind(ctx context.Context, name string, kind trace.SpanKind) (context.Context, Span) {
	if h.Tracer == nil || !trace.SpanContextFromContext(ctx).IsSampled() {
		return ctx, Span{}
	}
	ctx, span := h.Tracer.Start(ctx, name, trace.WithSpanKind(kind))
	return ctx, Span{span}
}

// StartSpan starts a span labelled with the shard.
func (s *Shard) StartSpan(ctx context.Context, name string) (context.Context, Span) {
	ctx, h := s.Host.StartSpan(ctx, name)
	h.shard(s.ID)
	return ctx, h
}

// startSnapshotSpan starts the trace of a snapshot transfer.
func startSnapshotSpan(r *Replica) Span {
	if r.Host.Tracer == nil {
		return Span{}
	}
	_, span := r.Host.Tracer.Start(r.Ctx, SpanSnapshot, trace.WithNewRoot())
	h := Span{span}
	h.shard(r.ID)
	return h
}

// On reports whether there is a span.
func (h Span) On() bool { return h.span != nil }

func (h Span) shard(id base.ShardID) {
	if h.On() {
		h.span.SetAttributes(attribute.Int("vertebra.shard", int(id)))
	}
}

// Call records the RPC's kind and the peer's data centre.
func (h Span) Call(kind byte, centre string) {
	if h.On() {
		h.span.SetAttributes(attribute.String("vertebra.call", rpc.CallName(kind)), attribute.String("vertebra.peer.data_centre", centre))
	}
}

// at records the peer's data centre.
func (h Span) at(centre string) {
	if h.On() {
		h.span.SetAttributes(attribute.String("vertebra.peer.data_centre", centre))
	}
}

// Stages records the time that a proposal spent in each stage.
func (h Span) Stages(s *consensus.Stages) {
	if !h.On() || s == nil {
		return
	}
	h.span.SetAttributes(
		attribute.Float64("vertebra.queue_ms", milliseconds(s.Queue)), attribute.Float64("vertebra.sync_ms", milliseconds(s.Sync)),
		attribute.Float64("vertebra.quorum_ms", milliseconds(s.Quorum)), attribute.Float64("vertebra.apply_ms", milliseconds(s.Apply)))
}

// snapshot records a snapshot's index and size.
func (h Span) snapshot(m storage.Manifest) {
	if h.On() {
		h.span.SetAttributes(attribute.Int64("vertebra.log_index", int64(m.Index)), attribute.Int64("vertebra.bytes", int64(m.Bytes())))
	}
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// End ends the span. Only cluster errors mark it as failed; an error from a transaction function is a normal result.
func (h Span) End(err error) {
	if !h.On() {
		return
	}
	if err != nil {
		kind, known := failureOf(err)
		h.span.SetAttributes(attribute.String("error.type", kind))
		if known {
			h.span.SetStatus(codes.Error, kind)
		}
	}
	h.span.End()
}

// EndCall ends an RPC's span with err, or else with the response's status.
func (h Span) EndCall(resp []byte, err error) {
	if h.On() && err == nil && len(resp) > 0 {
		err = rpc.Status(resp[0]).Err()
	}
	h.End(err)
}

// failures maps errors to the names recorded in spans. The first match wins.
var failures = []struct {
	err  error
	name string
}{
	{base.ErrOutcomeUnknown, "outcome_unknown"},
	{base.ErrOverloaded, "overloaded"},
	{base.ErrReadOnly, "read_only"},
	{base.ErrContended, "contended"},
	{base.ErrStale, "stale"},
	{base.ErrBadPosition, "bad_position"},
	{base.ErrTooBroad, "too_broad"},
	{base.ErrClosed, "closed"},
	{base.ErrNotLeader, "not_leader"},
	{base.ErrNoReplica, "not_held"},
	{rpc.ErrPeerCodec, "malformed"},
	{record.ErrTooLarge, "too_large"},
	{record.ErrMisplaced, "misplaced"},
	{transfer.ErrNoShard, "not_held"},
	{transport.ErrPeerDown, "peer_down"},
	{transport.ErrPeerBusy, "peer_busy"},
	{transport.ErrPeerLost, "peer_lost"},
	{transport.ErrTimeout, "timeout"},
	{base.ErrUnavailable, "unavailable"},
	{context.Canceled, "cancelled"},
	{context.DeadlineExceeded, "timeout"},
}

// failureOf returns the name of an error, and whether it is listed in failures.
func failureOf(err error) (name string, known bool) {
	for _, f := range failures {
		if errors.Is(err, f.err) {
			return f.name, true
		}
	}
	return "_OTHER", false
}
