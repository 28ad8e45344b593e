package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster/jobs"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// errPanicked means that the handler of a peer request panicked.
var errPanicked = errors.New("cluster: panic")

// handlePeer handles a request from another node. Ordinary failures are encoded in the response. It returns an error
// only for a malformed request or a panic, which it recovers so that one request cannot crash the node.
func (n *Node) handlePeer(ctx context.Context, from transport.Peer, kind byte, body []byte) (answer []byte, err error) {
	ctx, hop := n.StartSpanKind(ctx, shard.SpanRPCServer, trace.SpanKindServer)
	if hop.On() {
		hop.Call(kind, n.Places.Centre(from.Node))
	}
	defer func() {
		if p := recover(); p != nil { // the value is not logged, because it may hold patient data
			n.Log.Error("panic while handling a peer request", "call", shard.CallName(kind), "type", fmt.Sprintf("%T", p), "stack", string(debug.Stack()))
			answer, err = nil, errPanicked
			if kind == shard.CallProposeAll { // an error would imply that nothing was proposed
				answer, err = shard.EncodeResponse(nil, ErrOutcomeUnknown)
			}
		}
		hop.EndCall(answer, err)
	}()
	return n.dispatchPeer(ctx, from, kind, body)
}

func (n *Node) dispatchPeer(ctx context.Context, from transport.Peer, kind byte, body []byte) ([]byte, error) {
	if kind == shard.CallClock {
		return shard.EncodeResponse(n.HandleClock(), nil) // served during startup too, because leaders may be waiting for it
	}
	select {
	case <-n.opened:
	default:
		return []byte{byte(shard.StatusUnavailable)}, nil
	}
	switch kind {
	case shard.CallVisible:
		return n.handleVisible(string(from.ServerID()), body), nil
	case shard.CallSearch:
		return shard.EncodeResponse(n.HandleSearch(ctx, body))
	case shard.CallExchange, shard.CallJoin, shard.CallGroups, shard.CallOpen, shard.CallStep, shard.CallChecksum, shard.CallSplit, shard.CallMerge:
		return shard.EncodeResponse(n.Control.HandleRPC(ctx, kind, body))
	case shard.CallHealth, shard.CallRelay:
		return shard.EncodeResponse(n.Control.HandleRPC(ctx, kind, body))
	case shard.CallOutbox:
		return shard.EncodeResponse(shard.HandleJSON(body, func(q jobs.OutboxRequest) (jobs.OutboxResponse, error) { return n.HandleOutbox(ctx, q) }))
	case shard.CallBackup:
		return shard.EncodeResponse(n.Backups.Handle(ctx, body))
	case shard.CallHistory:
		return shard.EncodeResponse(shard.HandleJSON(body, n.handleHistory))
	}
	id, size := binary.Uvarint(body)
	if size <= 0 || id > maxShards {
		return nil, fmt.Errorf("%w: call %d", shard.ErrPeerCodec, kind)
	}
	s, body := n.ShardByID(ShardID(id)), body[size:]
	if s == nil { // created by a split that this node has not seen, so there is no local replica
		s = &shard.Shard{ID: ShardID(id), Host: &n.Host}
	}
	if s.IsRetired() {
		return shard.EncodeResponse(nil, shard.ErrMoved)
	}
	switch kind {
	case shard.CallSettle:
		return shard.EncodeResponse(nil, n.Ready(ctx))
	case shard.CallProve:
		return s.HandleProve(ctx)
	case shard.CallPropose:
		return s.HandlePropose(ctx, n.Places.Centre(from.Node), body)
	case shard.CallProposeAll:
		return s.HandleProposeAll(ctx, n.Places.Centre(from.Node), body)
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
		return n.HandleDrainTimers(ctx, s, to)
	case shard.CallDeliver:
		return n.HandleDrainOutbox(ctx, s)
	case shard.CallView:
		return shard.EncodeResponse(s.HandleView(ctx, body))
	case shard.CallWalk:
		return shard.EncodeResponse(s.HandleWalk(ctx, body))
	case shard.CallRead:
		return shard.EncodeResponse(s.HandleRead(ctx, body))
	}
	return nil, fmt.Errorf("%w: call %d", shard.ErrPeerCodec, kind)
}

// Settle waits until all writes acknowledged so far are visible on every live node.
func (n *Node) Settle(ctx context.Context) error {
	if err := n.Ready(ctx); err != nil {
		return err
	}
	for _, at := range n.Directory.Load().Nodes {
		server := at.Server().String()
		if server == n.Server || !n.Peers.Alive(at.Server()) {
			continue
		}
		if _, err := n.CallAt(ctx, server, shard.CallSettle, binary.AppendUvarint(nil, 0)); err != nil {
			return errors.Join(shard.Retry(ErrUnavailable, time.Second), err)
		}
	}
	return nil
}

func (n *Node) visibleOf(id ShardID) uint64 {
	if r := n.ShardByID(id).Local.Load(); r != nil {
		return r.Visible.Load()
	}
	return 0
}

// handleVisible returns the visible index of each requested shard that this node leads, and records the progress of the
// caller's replicas.
func (n *Node) handleVisible(from string, body []byte) []byte {
	count, size := binary.Uvarint(body)
	if size <= 0 || count > maxShards+1 {
		return nil
	}
	body = body[size:]
	answer := make([]byte, 0, 16*count)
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
		says := shard.VisibleReport{Verdict: shard.StatusNotLeader}
		if r := n.replica(uint32(min(id&^shard.LeaseRequested, maxShards+1))); r != nil {
			says = r.ReportVisible(from, seen, id&shard.LeaseRequested != 0)
		}
		answer = shard.AppendVisibleReport(answer, says)
	}
	return answer
}

func (n *Node) handleHistory(q shard.HistoryRequest) (tail consensus.Tail, err error) {
	s := n.ShardByID(q.Shard)
	if s == nil {
		return tail, shard.ErrPeerCodec
	}
	if r := s.Local.Load(); q.Candidate && r != nil && r.Group() != nil {
		return r.Group().History.Tail(r.Group().Term(), q.UpTo)
	}
	r := s.LocalLeader()
	if r == nil {
		return tail, shard.ErrNotLeader
	}
	term, _, leading := r.Tenure()
	if !leading {
		return tail, shard.ErrNotLeader
	}
	return r.Group().History.Tail(term, q.UpTo)
}
