package shard

import (
	"context"
	"errors"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/transfer"
	"vertebra/consensus"
	"vertebra/consensus/transport"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Span names.
const (
	SpanView      = "cluster/view"
	spanSearch    = "cluster/search"
	spanUpdate    = "cluster/decide"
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

// startSpan starts an internal span if ctx is sampled. It never starts a trace, because frequent background work would drown
// out client requests.
func (h *Host) startSpan(ctx context.Context, name string) (context.Context, Span) {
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
	ctx, h := s.Host.startSpan(ctx, name)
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

func (h Span) shard(id ShardID) {
	if h.On() {
		h.span.SetAttributes(attribute.Int("vertebra.shard", int(id)))
	}
}

// Call records the RPC's kind and the peer's data centre.
func (h Span) Call(kind byte, centre string) {
	if h.On() {
		h.span.SetAttributes(attribute.String("vertebra.call", CallName(kind)), attribute.String("vertebra.peer.data_centre", centre))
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
		err = RPCStatus(resp[0]).err()
	}
	h.End(err)
}

// failures maps errors to the names recorded in spans. The first match wins.
var failures = []struct {
	err  error
	name string
}{
	{ErrOutcomeUnknown, "outcome_unknown"},
	{ErrOverloaded, "overloaded"},
	{ErrReadOnly, "read_only"},
	{ErrContended, "contended"},
	{ErrStale, "stale"},
	{ErrBadPosition, "bad_position"},
	{ErrTooBroad, "too_broad"},
	{ErrClosed, "closed"},
	{ErrNotLeader, "not_leader"},
	{ErrNoReplica, "not_held"},
	{ErrPeerCodec, "malformed"},
	{record.ErrTooLarge, "too_large"},
	{record.ErrMisplaced, "misplaced"},
	{transfer.ErrNoShard, "not_held"},
	{transport.ErrPeerDown, "peer_down"},
	{transport.ErrPeerBusy, "peer_busy"},
	{transport.ErrPeerLost, "peer_lost"},
	{transport.ErrTimeout, "timeout"},
	{ErrUnavailable, "unavailable"},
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

// CallName returns the name of an RPC kind.
func CallName(kind byte) string {
	switch kind {
	case CallProve:
		return "prove"
	case CallPromise:
		return "promise"
	case CallHolders:
		return "holders"
	case CallTables:
		return "tables"
	case CallCopy:
		return "copy"
	case CallPropose:
		return "propose"
	case CallSettle:
		return "settle"
	case CallVisible:
		return "visible"
	case CallTurn:
		return "turn"
	case CallTurnEnd:
		return "turn-end"
	case CallView, CallHintedView:
		return "view"
	case CallRead:
		return "read"
	case CallSearch:
		return "search"
	case CallExchange:
		return "told"
	case CallClock:
		return "clock"
	case CallJoin:
		return "join"
	case CallGroups:
		return "groups"
	case CallOpen:
		return "open"
	case CallStep:
		return "step"
	case CallChecksum:
		return "checksum"
	case CallHistory:
		return "history"
	case CallMeasure:
		return "measure"
	case CallSilence:
		return "silence"
	case CallRestored:
		return "restored"
	case CallRelay:
		return "relay"
	case CallWalk:
		return "walk"
	case CallMerge:
		return "merge"
	case CallSplit:
		return "split"
	}
	return strconv.Itoa(int(kind))
}
