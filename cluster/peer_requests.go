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
	"vertebra/cluster/base"
	"vertebra/cluster/jobs"
	"vertebra/cluster/requests"
	"vertebra/cluster/rpc"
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
	router    *requests.Router
	replicas  *replicaSet
	handlers  peerHandlers
	forwarded *admission.Queue
}

// peerHandlers serves the calls that packages shard and requests do not.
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

func newPeerServer(
	router *requests.Router, replicas *replicaSet, forwarded *admission.Queue, handlers peerHandlers,
) *peerServer {
	return &peerServer{
		host: router.Host, table: router.Table, router: router,
		replicas: replicas, forwarded: forwarded, handlers: handlers,
	}
}

// errPanicked means that the handler of a peer request panicked.
var errPanicked = errors.New("cluster: panic")

// handle handles a request from another node. Ordinary failures are encoded in the response. It returns an error
// only for a malformed request or a panic, which it recovers so that one request cannot crash the node.
func (p *peerServer) handle(ctx context.Context, from transport.Peer, kind byte, body []byte) (resp []byte, err error) {
	if kind&rpc.Timed != 0 {
		return rpc.ServeTimed(ctx, func(ctx context.Context) ([]byte, error) {
			return p.handle(ctx, from, kind&^rpc.Timed, body)
		})
	}
	ctx, span := p.host.StartSpanKind(ctx, shard.SpanRPCServer, trace.SpanKindServer)
	if span.On() {
		span.Call(kind, p.host.Places.Centre(from.Node))
	}
	defer func() {
		if v := recover(); v != nil { // the value is not logged, because it may hold patient data
			p.host.Log.Error("panic while handling a peer request", "call", rpc.CallName(kind), "type", fmt.Sprintf("%T", v), "stack", string(debug.Stack()))
			resp, err = nil, errPanicked
		}
		span.EndCall(resp, err)
	}()
	return p.dispatch(ctx, from, kind, body)
}

func (p *peerServer) dispatch(ctx context.Context, from transport.Peer, kind byte, body []byte) ([]byte, error) {
	if kind == rpc.CallClock {
		return rpc.EncodeResponse(p.handlers.clock(), nil) // served during startup too, because leaders may be waiting for it
	}
	if !p.replicas.isOpen() {
		return []byte{byte(rpc.StatusUnavailable)}, nil
	}
	switch kind {
	case rpc.CallVisible:
		return p.handleVisible(string(from.ServerID()), body), nil
	case rpc.CallPromise:
		return rpc.EncodeResponse(p.table.HandlePromise(from.ServerID(), body))
	case rpc.CallHolders:
		return rpc.EncodeResponse(p.table.HandleHolders(body))
	case rpc.CallSilence:
		return rpc.EncodeResponse(p.table.HandleSilence(body))
	case rpc.CallCopy:
		return rpc.EncodeResponse(p.table.HandleCopy(body))
	case rpc.CallSearch:
		return rpc.EncodeResponse(p.router.HandleSearch(ctx, body))
	case rpc.CallExchange, rpc.CallJoin, rpc.CallGroups, rpc.CallOpen, rpc.CallStep, rpc.CallChecksum, rpc.CallSplit, rpc.CallMerge:
		return rpc.EncodeResponse(p.handlers.control(ctx, kind, body))
	case rpc.CallMeasure, rpc.CallRelay:
		return rpc.EncodeResponse(p.handlers.control(ctx, kind, body))
	case rpc.CallOutbox:
		return rpc.EncodeResponse(rpc.HandleJSON(body, func(req jobs.OutboxRequest) (jobs.OutboxResponse, error) {
			return p.handlers.outbox(ctx, req)
		}))
	case rpc.CallBackup:
		return rpc.EncodeResponse(p.handlers.backup(ctx, body))
	case rpc.CallSlowRequests:
		return rpc.EncodeResponse(rpc.HandleJSON(body, func(q slowlog.Query) (slowlog.Report, error) {
			return p.handlers.slow.Find(q), nil
		}))
	case rpc.CallHistory:
		return rpc.EncodeResponse(rpc.HandleJSON(body, p.handleHistory))
	}
	id, size := binary.Uvarint(body)
	if size <= 0 || id > base.MaxShardID {
		return nil, fmt.Errorf("%w: call %d", rpc.ErrPeerCodec, kind)
	}
	s, body := p.table.ShardByID(base.ShardID(id)), body[size:]
	if s == nil { // created by a split that this node has not seen, so there is no local replica
		s = &shard.Shard{ID: base.ShardID(id), Host: p.host}
	}
	if s.IsRetired() {
		return rpc.EncodeResponse(nil, base.ErrMoved)
	}
	switch kind {
	case rpc.CallSettle:
		return rpc.EncodeResponse(nil, p.handlers.ready(ctx))
	case rpc.CallProve:
		return s.HandleProve(ctx)
	case rpc.CallPropose, rpc.CallProposeAll, rpc.CallProposeNear:
		return p.handleForwarded(ctx, s, from, kind, body)
	case rpc.CallShown:
		return s.HandleShown(ctx, body)
	case rpc.CallTurn:
		if s.LocalLeader() == nil {
			return s.NotLeaderResponse(), nil
		}
		id, err := s.BeginTurn(ctx, record.Subject(body))
		return rpc.EncodeResponse(binary.AppendUvarint(nil, id), err)
	case rpc.CallTurnEnd:
		id, _ := binary.Uvarint(body)
		s.FinishTurn(id)
		return rpc.EncodeResponse(nil, nil)
	case rpc.CallDrain:
		to, size := binary.Varint(body)
		if size <= 0 {
			return nil, rpc.ErrPeerCodec
		}
		return p.handlers.drainTimers(ctx, s, to)
	case rpc.CallDeliver:
		return p.handlers.drainOutbox(ctx, s)
	case rpc.CallView, rpc.CallHintedView:
		return rpc.EncodeResponse(requests.HandleView(ctx, s, kind, body))
	case rpc.CallTables:
		return rpc.EncodeResponse(requests.HandleTables(ctx, s, body))
	case rpc.CallWalk:
		return rpc.EncodeResponse(requests.HandleWalk(ctx, s, body))
	case rpc.CallRead:
		return rpc.EncodeResponse(requests.HandleRead(ctx, s, body))
	}
	return nil, fmt.Errorf("%w: call %d", rpc.ErrPeerCodec, kind)
}

// handleVisible returns the visible index of each requested shard that this node leads, and records the progress of the
// caller's replicas.
func (p *peerServer) handleVisible(from string, body []byte) []byte {
	count, size := binary.Uvarint(body)
	if size <= 0 || count > base.MaxShardID+1 {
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
		report := shard.VisibleReport{Verdict: rpc.StatusNotLeader}
		if r := p.replicas.replica(uint32(min(id, base.MaxShardID+1))); r != nil {
			report = shard.ReportVisible(r, from, seen)
		}
		resp = shard.AppendVisibleReport(resp, report)
	}
	return resp
}

func (p *peerServer) handleHistory(req shard.HistoryRequest) (tail consensus.Tail, err error) {
	s := p.table.ShardByID(req.Shard)
	if s == nil {
		return tail, rpc.ErrPeerCodec
	}
	if r := s.Local(); req.Candidate && r != nil && r.Group() != nil {
		return r.Group().History.Tail(r.Group().Term(), req.UpTo)
	}
	r := s.LocalLeader()
	if r == nil {
		return tail, base.ErrNotLeader
	}
	term, _, leading := r.Tenure()
	if !leading {
		return tail, base.ErrNotLeader
	}
	return r.Group().History.Tail(term, req.UpTo)
}
