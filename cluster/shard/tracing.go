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

// The names of the spans that Config.Tracer is asked for.
const (
	HopView    = "cluster/view"
	hopSearch  = "cluster/search"
	hopDecide  = "cluster/decide"
	hopQueue   = "cluster/queue"   // waiting in the subject's line
	hopTurn    = "cluster/turn"    // getting a place in the leader's line
	HopPropose = "cluster/propose" // where the shard is led
	hopProof   = "cluster/proof"   // that a leader led after the question
	HopPeer    = "cluster/peer"    // a call to another node
	HopAnswer  = "cluster/answer"  // the same call, where it is answered

	// SpanSnapshot is the pull of a shard's state from another node: no part of a request, so
	// a trace of its own, and rare enough to be worth keeping always.
	SpanSnapshot = "cluster/snapshot"
)

// Hop is the span of one thing that a request does in the cluster. The zero value is
// none, and costs nothing. What a span says are shards, data centres, times and kinds of
// errors: never a subject, and no text of an error.
type Hop struct{ span trace.Span }

// hop begins a span if it is within one that is sampled. Nothing else begins a trace: what
// a node does for itself, four times a second, would hide what clients asked for.
func (h *Host) hop(ctx context.Context, name string) (context.Context, Hop) {
	return h.HopAs(ctx, name, trace.SpanKindInternal)
}

// HopAs begins a span of a kind for a step of a call.
func (h *Host) HopAs(ctx context.Context, name string, kind trace.SpanKind) (context.Context, Hop) {
	if h.Tracer == nil || !trace.SpanContextFromContext(ctx).IsSampled() {
		return ctx, Hop{}
	}
	ctx, span := h.Tracer.Start(ctx, name, trace.WithSpanKind(kind))
	return ctx, Hop{span}
}

// Hop begins a span of something that is done with the shard.
func (s *Shard) Hop(ctx context.Context, name string) (context.Context, Hop) {
	ctx, h := s.Host.hop(ctx, name)
	h.shard(s.ID)
	return ctx, h
}

// snapshotHop begins the trace of a pull.
func snapshotHop(r *Replica) Hop {
	if r.Host.Tracer == nil {
		return Hop{}
	}
	_, span := r.Host.Tracer.Start(r.Ctx, SpanSnapshot, trace.WithNewRoot())
	h := Hop{span}
	h.shard(r.ID)
	return h
}

// On reports whether there is a span.
func (h Hop) On() bool { return h.span != nil }

func (h Hop) shard(id ShardID) {
	if h.On() {
		h.span.SetAttributes(attribute.Int("vertebra.shard", int(id)))
	}
}

// Call says what is asked, and where the node at the other end stands.
func (h Hop) Call(kind byte, centre string) {
	if h.On() {
		h.span.SetAttributes(attribute.String("vertebra.call", CallName(kind)), attribute.String("vertebra.peer.data_centre", centre))
	}
}

// at says which data centre somebody is asked in.
func (h Hop) at(centre string) {
	if h.On() {
		h.span.SetAttributes(attribute.String("vertebra.peer.data_centre", centre))
	}
}

// Stages says what a proposal waited for.
func (h Hop) Stages(s *consensus.Stages) {
	if !h.On() || s == nil {
		return
	}
	h.span.SetAttributes(
		attribute.Float64("vertebra.queue_ms", milliseconds(s.Queue)), attribute.Float64("vertebra.sync_ms", milliseconds(s.Sync)),
		attribute.Float64("vertebra.quorum_ms", milliseconds(s.Quorum)), attribute.Float64("vertebra.apply_ms", milliseconds(s.Apply)))
}

// snapshot says what came.
func (h Hop) snapshot(m storage.Manifest) {
	if h.On() {
		h.span.SetAttributes(attribute.Int64("vertebra.log_index", int64(m.Index)), attribute.Int64("vertebra.bytes", int64(m.Bytes())))
	}
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// End ends the span. A rule's refusal, and what else is not of this package, is an answer
// and no failure.
func (h Hop) End(err error) {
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

// EndCall ends the span of a call by its answer, which begins with a verdict.
func (h Hop) EndCall(answer []byte, err error) {
	if h.On() && err == nil && len(answer) > 0 {
		err = Verdict(answer[0]).err()
	}
	h.End(err)
}

// failures are what a span may say of an error; the first that fits is said.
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
	{ErrNotHeld, "not_held"},
	{ErrPeerCodec, "malformed"},
	{record.ErrTooLarge, "too_large"},
	{storage.ErrMisplaced, "misplaced"},
	{transfer.ErrNoShard, "not_held"},
	{transport.ErrPeerDown, "peer_down"},
	{transport.ErrPeerBusy, "peer_busy"},
	{transport.ErrPeerLost, "peer_lost"},
	{transport.ErrTimeout, "timeout"},
	{ErrUnavailable, "unavailable"},
	{context.Canceled, "cancelled"},
	{context.DeadlineExceeded, "timeout"},
}

// failureOf names an error; known is false for one that may say anything.
func failureOf(err error) (name string, known bool) {
	for _, f := range failures {
		if errors.Is(err, f.err) {
			return f.name, true
		}
	}
	return "_OTHER", false
}

// CallName names a kind of call.
func CallName(kind byte) string {
	switch kind {
	case CallProve:
		return "prove"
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
	case CallView:
		return "view"
	case CallRead:
		return "read"
	case CallSearch:
		return "search"
	case CallTold:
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
	case CallWalk:
		return "walk"
	case CallMerge:
		return "merge"
	case CallSplit:
		return "split"
	}
	return strconv.Itoa(int(kind))
}
