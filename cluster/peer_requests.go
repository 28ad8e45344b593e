package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"runtime/debug"

	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/admission"
	"vertebra/cluster/jobs"
	"vertebra/cluster/shard"
	"vertebra/cluster/slowlog"
	"vertebra/consensus"
	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// peerServer dispatches the requests, streams and raft events that arrive from other nodes. It runs
// on the transport's goroutines.
type peerServer struct {
	host      *shard.Host
	table     *shard.Table
	replicas  *replicaSet
	handlers  peerHandlers
	forwarded *admission.Queue
}

// peerHandlers serves the requests that package shard does not.
type peerHandlers struct {
	clock       func() []byte
	control     func(ctx context.Context, kind byte, body []byte) ([]byte, error)
	backup      func(ctx context.Context, body []byte) ([]byte, error)
	outbox      func(context.Context, jobs.OutboxRequest) (jobs.OutboxResponse, error)
	drainOutbox func(context.Context, *shard.Shard) ([]byte, error)
	drainTimers func(ctx context.Context, s *shard.Shard, to int64) ([]byte, error)
	snapshot    func(ctx context.Context, to string, head []byte, conn net.Conn) error
	ready       func(context.Context) error
	slow        *slowlog.Log
}

func newPeerServer(table *shard.Table, replicas *replicaSet, forwarded *admission.Queue, handlers peerHandlers) *peerServer {
	return &peerServer{host: table.Host, table: table, replicas: replicas, forwarded: forwarded, handlers: handlers}
}

// errPanicked means that the handler of a peer request panicked.
var errPanicked = errors.New("cluster: panic")

// handle handles a request from another node. Ordinary failures are encoded in the response. It returns an error
// only for a malformed request or a panic, which it recovers so that one request cannot crash the node.
func (p *peerServer) handle(ctx context.Context, from transport.Peer, kind byte, body []byte) (resp []byte, err error) {
	if kind&shard.Timed != 0 {
		return shard.ServeTimed(ctx, func(ctx context.Context) ([]byte, error) {
			return p.handle(ctx, from, kind&^shard.Timed, body)
		})
	}
	ctx, span := p.host.StartSpanKind(ctx, shard.SpanRPCServer, trace.SpanKindServer)
	if span.On() {
		span.Call(kind, p.host.Places.Centre(from.Node))
	}
	defer func() {
		if v := recover(); v != nil { // the value is not logged, because it may hold patient data
			p.host.Log.Error("panic while handling a peer request", "call", shard.CallName(kind), "type", fmt.Sprintf("%T", v), "stack", string(debug.Stack()))
			resp, err = nil, errPanicked
		}
		span.EndCall(resp, err)
	}()
	return p.dispatch(ctx, from, kind, body)
}

func (p *peerServer) dispatch(ctx context.Context, from transport.Peer, kind byte, body []byte) ([]byte, error) {
	if kind == shard.CallClock {
		return shard.EncodeResponse(p.handlers.clock(), nil) // served during startup too, because leaders may be waiting for it
	}
	if !p.replicas.isOpen() {
		return []byte{byte(shard.StatusUnavailable)}, nil
	}
	switch kind {
	case shard.CallVisible:
		return p.handleVisible(string(from.ServerID()), body), nil
	case shard.CallPromise:
		return shard.EncodeResponse(p.table.HandlePromise(from.ServerID(), body))
	case shard.CallHolders:
		return shard.EncodeResponse(p.table.HandleHolders(body))
	case shard.CallSilence:
		return shard.EncodeResponse(p.table.HandleSilence(body))
	case shard.CallCopy:
		return shard.EncodeResponse(p.table.HandleCopy(body))
	case shard.CallSearch:
		return shard.EncodeResponse(p.table.HandleSearch(ctx, body))
	case shard.CallExchange, shard.CallJoin, shard.CallGroups, shard.CallOpen, shard.CallStep, shard.CallChecksum, shard.CallSplit, shard.CallMerge:
		return shard.EncodeResponse(p.handlers.control(ctx, kind, body))
	case shard.CallMeasure, shard.CallRelay:
		return shard.EncodeResponse(p.handlers.control(ctx, kind, body))
	case shard.CallOutbox:
		return shard.EncodeResponse(shard.HandleJSON(body, func(req jobs.OutboxRequest) (jobs.OutboxResponse, error) {
			return p.handlers.outbox(ctx, req)
		}))
	case shard.CallBackup:
		return shard.EncodeResponse(p.handlers.backup(ctx, body))
	case shard.CallSlowRequests:
		return shard.EncodeResponse(shard.HandleJSON(body, func(q slowlog.Query) (slowlog.Report, error) {
			return p.handlers.slow.Find(q), nil
		}))
	case shard.CallHistory:
		return shard.EncodeResponse(shard.HandleJSON(body, p.handleHistory))
	}
	id, size := binary.Uvarint(body)
	if size <= 0 || id > shard.MaxShardID {
		return nil, fmt.Errorf("%w: call %d", shard.ErrPeerCodec, kind)
	}
	s, body := p.table.ShardByID(ShardID(id)), body[size:]
	if s == nil { // created by a split that this node has not seen, so there is no local replica
		s = &shard.Shard{ID: ShardID(id), Host: p.host}
	}
	if s.IsRetired() {
		return shard.EncodeResponse(nil, shard.ErrMoved)
	}
	switch kind {
	case shard.CallSettle:
		return shard.EncodeResponse(nil, p.handlers.ready(ctx))
	case shard.CallProve:
		return s.HandleProve(ctx)
	case shard.CallPropose, shard.CallProposeAll:
		return p.handleForwarded(ctx, s, from, kind, body)
	case shard.CallTurn:
		if s.LocalLeader() == nil {
			return s.NotLeaderResponse(), nil
		}
		id, err := s.BeginTurn(ctx, record.Subject(body))
		return shard.EncodeResponse(binary.AppendUvarint(nil, id), err)
	case shard.CallTurnEnd:
		id, _ := binary.Uvarint(body)
		s.FinishTurn(id)
		return shard.EncodeResponse(nil, nil)
	case shard.CallDrain:
		to, size := binary.Varint(body)
		if size <= 0 {
			return nil, shard.ErrPeerCodec
		}
		return p.handlers.drainTimers(ctx, s, to)
	case shard.CallDeliver:
		return p.handlers.drainOutbox(ctx, s)
	case shard.CallView, shard.CallHintedView:
		return shard.EncodeResponse(s.HandleView(ctx, kind, body))
	case shard.CallTables:
		return shard.EncodeResponse(s.HandleTables(ctx, body))
	case shard.CallWalk:
		return shard.EncodeResponse(s.HandleWalk(ctx, body))
	case shard.CallRead:
		return shard.EncodeResponse(s.HandleRead(ctx, body))
	}
	return nil, fmt.Errorf("%w: call %d", shard.ErrPeerCodec, kind)
}

// handleVisible returns the visible index of each requested shard that this node leads, and records the progress of the
// caller's replicas.
func (p *peerServer) handleVisible(from string, body []byte) []byte {
	count, size := binary.Uvarint(body)
	if size <= 0 || count > shard.MaxShardID+1 {
		return nil
	}
	body = body[size:]
	resp := make([]byte, 0, 16*count)
	for range count {
		id, size := binary.Uvarint(body)
		if size <= 0 {
			return nil
		}
		seen, width := binary.Uvarint(body[size:])
		if width <= 0 {
			return nil
		}
		body = body[size+width:]
		report := shard.VisibleReport{Verdict: shard.StatusNotLeader}
		if r := p.replicas.replica(uint32(min(id, shard.MaxShardID+1))); r != nil {
			report = shard.ReportVisible(r, from, seen)
		}
		resp = shard.AppendVisibleReport(resp, report)
	}
	return resp
}

func (p *peerServer) handleHistory(req shard.HistoryRequest) (tail consensus.Tail, err error) {
	s := p.table.ShardByID(req.Shard)
	if s == nil {
		return tail, shard.ErrPeerCodec
	}
	if r := s.Local(); req.Candidate && r != nil && r.Group() != nil {
		return r.Group().History.Tail(r.Group().Term(), req.UpTo)
	}
	r := s.LocalLeader()
	if r == nil {
		return tail, shard.ErrNotLeader
	}
	term, _, leading := r.Tenure()
	if !leading {
		return tail, shard.ErrNotLeader
	}
	return r.Group().History.Tail(term, req.UpTo)
}
