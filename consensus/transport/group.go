package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/pacing"
)

// Group is the raft.Transport for one group, with pre-vote support. Closing it, as raft does on shutdown, unregisters
// the group and leaves the shared connections open.
type Group struct {
	node     *Node
	id       uint32
	inbox    chan raft.RPC
	consumer chan raft.RPC   // unbuffered; see feedRaft
	ctx      context.Context // cancelled by Close
	cancel   context.CancelFunc
	closed   <-chan struct{}
	ending   sync.Once
	beats    atomic.Pointer[func(raft.RPC)]
}

var (
	_ raft.Transport   = (*Group)(nil)
	_ raft.WithPreVote = (*Group)(nil)
	_ raft.WithClose   = (*Group)(nil)
)

// Group registers a group on this node and returns its transport, which receives messages until it is closed. It may
// return [ErrGroupExists] or [ErrClosed].
func (n *Node) Group(id uint32) (*Group, error) {
	n.groupsMu.Lock()
	defer n.groupsMu.Unlock()
	switch {
	case n.ctx.Err() != nil:
		return nil, ErrClosed
	case n.groups[id] != nil:
		return nil, fmt.Errorf("%w: %d", ErrGroupExists, id)
	}
	g := &Group{node: n, id: id, inbox: make(chan raft.RPC, n.config.Limits.Inbox), consumer: make(chan raft.RPC)}
	g.ctx, g.cancel = context.WithCancel(n.ctx)
	g.closed = g.ctx.Done()
	if !n.run(g.feedRaft) {
		g.cancel()
		return nil, ErrClosed
	}
	n.groups[id] = g
	return g, nil
}

// Close implements raft.WithClose. Pending requests fail with [ErrClosed]. Raft waits for its requests before closing
// the transport, so call Close first to interrupt a snapshot transfer.
func (g *Group) Close() error {
	g.ending.Do(func() {
		g.node.groupsMu.Lock()
		delete(g.node.groups, g.id)
		g.node.groupsMu.Unlock()
		g.cancel()
	})
	return nil
}

// Consumer implements raft.Transport.
func (g *Group) Consumer() <-chan raft.RPC { return g.consumer }

// LocalAddr implements raft.Transport.
func (g *Group) LocalAddr() raft.ServerAddress { return raft.ServerAddress(g.node.config.Address) }

// EncodePeer implements raft.Transport.
func (g *Group) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}

// DecodePeer implements raft.Transport.
func (g *Group) DecodePeer(address []byte) raft.ServerAddress { return raft.ServerAddress(address) }

// SetHeartbeatHandler implements raft.Transport.
func (g *Group) SetHeartbeatHandler(handler func(raft.RPC)) { g.beats.Store(&handler) }

// deliver queues a message for raft. It returns false if the inbox is full or the replica does not admit the message.
func (g *Group) deliver(rpc raft.RPC) bool {
	term := uint64(math.MaxUint64) // TimeoutNow and its response carry no term
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		term = request.Term
	case *raft.RequestVoteRequest:
		term = request.Term
	case *raft.RequestPreVoteRequest:
		term = request.Term
	case *raft.InstallSnapshotRequest:
		term = request.Term
	}
	if admits := g.node.config.Admits; admits != nil && !admits(g.id, term) {
		return false
	}
	select {
	case g.inbox <- rpc:
		return true
	default:
		return false
	}
}

// beat handles a heartbeat inline, bypassing raft's main loop, which may be waiting for the disk. It returns false if
// handling it would write the term, and a nil response if raft has shut down. The channel must have capacity 1, and is
// empty before and after the call.
//
// A server that is not a follower rewrites its term even if it is unchanged. Racing with a vote on the main loop, that
// write could roll back a later term, and this node would then help the old leader commit entries that the new one
// lacks. A follower can become a candidate during the call, so the term is pinned throughout.
func (g *Group) beat(r *raft.AppendEntriesRequest, resp chan raft.RPCResponse) (*raft.AppendEntriesResponse, bool) {
	handler := g.beats.Load()
	whileFollowing := g.node.config.WhileFollowing
	if handler == nil || whileFollowing == nil ||
		!whileFollowing(g.id, r.Term, func() { (*handler)(raft.RPC{Command: r, RespChan: resp}) }) {
		return nil, false
	}
	select {
	case a := <-resp:
		response, _ := a.Response.(*raft.AppendEntriesResponse)
		return response, true
	default:
		return nil, true
	}
}

// isHeartbeat is raft's own test for a heartbeat. An empty append differs in that it carries a commit index and must
// stay in order.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.Term != 0 && r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// session returns the connection to a server, using raft's address as a fallback.
func (g *Group) session(id raft.ServerID, address raft.ServerAddress) (*session, error) {
	select {
	case <-g.closed:
		return nil, ErrClosed
	default:
	}
	p, err := g.node.peer(id)
	if err != nil {
		return nil, err
	}
	p.hint(address)
	return p.connect(g.ctx)
}

// resends limits how often an append is resent after its connection breaks. One retry is not enough, because both ends
// may redial and the second connection may replace the first.
const resends = 3

// awaitSession waits up to Timing.ReconnectWait for a connection to a server, or until stop is closed. Failing immediately would
// trigger raft's backoff, which grows to ten seconds and would leave a restarted node without entries for that long.
func (g *Group) awaitSession(id raft.ServerID, target raft.ServerAddress, stop <-chan struct{}) (s *session, err error) {
	t := g.node.config.Timing
	pause := time.NewTicker(t.Backoff / 2)
	defer pause.Stop()
	for end := time.Now().Add(t.ReconnectWait); time.Now().Before(end); {
		if s, err = g.session(id, target); err == nil {
			return s, nil
		}
		select {
		case <-pause.C:
		case <-stop:
			return nil, err
		case <-g.closed:
			return nil, ErrClosed
		}
	}
	return nil, err
}

// AppendEntries implements raft.Transport.
func (g *Group) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) {
		s, err := g.session(id, target)
		if err != nil {
			return err
		}
		return g.sendBeat(s, args, resp)
	}
	lost, opening := 0, g.node.config.Timing.Backoff
	for end := time.Now().Add(g.node.config.Timing.ReconnectWait); ; {
		s, err := g.awaitSession(id, target, g.closed)
		if err != nil {
			return err
		}
		if *resp, err = g.append(s, args); err == nil {
			return nil
		}
		switch {
		case s.ctx.Err() != nil && lost < resends: // the connection broke in flight
			lost++
		case (errors.Is(err, ErrUnknownGroup) || errors.Is(err, ErrPeerBusy)) && time.Now().Before(end):
			// A starting node is reachable before its groups are open, and a node with a stalled disk fills its inbox.
			// Retry here to avoid raft's backoff, as in [awaitSession].
			select {
			case <-time.After(opening):
				opening = pacing.Double(opening, g.node.config.Timing.MaxBackoff)
			case <-g.closed:
				return ErrClosed
			}
		default:
			return err
		}
	}
}

// append sends one append and waits for the response.
func (g *Group) append(s *session, args *raft.AppendEntriesRequest) (raft.AppendEntriesResponse, error) {
	response := new(raft.AppendEntriesResponse) // not raft's struct: a late response may still write to it
	a := newAppendFuture(g, s, args, response)
	if err := a.send(newWindow(g.node.config.Limits), g.closed); err != nil {
		return raft.AppendEntriesResponse{}, err
	}
	select {
	case <-a.done:
		return *response, a.err
	case <-g.closed:
		return raft.AppendEntriesResponse{}, ErrClosed
	}
}

// sendBeat sends one heartbeat and waits for the response.
func (g *Group) sendBeat(s *session, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	result := make(chan error, 1)
	id, err := s.calls.add(s.deadline(), func(f frame, err error) {
		if err = f.checkResponse(kindAppendResponse, err); err == nil {
			err = decodeAppendResponse(f.body, s.from, resp)
		}
		result <- err
	})
	if err != nil {
		return err
	}
	s.node.count.beats.Add(1)
	if err := s.queue.beat(g.id, id, args.Term, uint64(args.ProtocolVersion)); err != nil {
		if w, ok := s.calls.remove(id); ok {
			w.finish(frame{}, err)
		}
	}
	return g.await(s, id, result)
}

// await waits for a request to finish. If the group closes, it unregisters the request before returning, so that the
// response cannot be written afterwards.
func (g *Group) await(s *session, id uint64, result <-chan error) error {
	select {
	case err := <-result:
		return err
	case <-g.closed:
	}
	if _, mine := s.calls.remove(id); mine {
		return ErrClosed
	}
	return <-result
}

// roundTrip sends a raft request and waits for the response.
func (g *Group) roundTrip(id raft.ServerID, target raft.ServerAddress, k, want kind, encode func([]byte) []byte, decode func([]byte, sender) error) error {
	s, err := g.session(id, target)
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	request, err := s.request(urgent, k, g.id, g.node.config.Timing.Response, encode, func(f frame, err error) {
		if err = f.checkResponse(want, err); err == nil {
			err = decode(f.body, s.from)
		}
		result <- err
	})
	if err != nil {
		return err
	}
	return g.await(s, request, result)
}

// RequestVote implements raft.Transport.
func (g *Group) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return g.roundTrip(id, target, kindVote, kindVoteResponse,
		func(b []byte) []byte { return encodeVote(b, args) },
		func(b []byte, from sender) error { return decodeVoteResponse(b, from, resp) })
}

// RequestPreVote implements raft.WithPreVote. Without it, raft would silently disable pre-vote.
func (g *Group) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return g.roundTrip(id, target, kindPreVote, kindPreVoteResponse,
		func(b []byte) []byte { return encodePreVote(b, args) },
		func(b []byte, from sender) error { return decodePreVoteResponse(b, from, resp) })
}

// TimeoutNow implements raft.Transport.
func (g *Group) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if id == g.node.self { // a server may trigger its own election; the response is empty
		if !g.deliver(raft.RPC{Command: args, RespChan: make(chan raft.RPCResponse, 1)}) {
			return ErrPeerBusy
		}
		return nil
	}
	return g.roundTrip(id, target, kindTimeoutNow, kindTimeoutNowResponse,
		func(b []byte) []byte { return encodeTimeoutNow(b, args) },
		func(b []byte, from sender) error { return decodeTimeoutNowResponse(b, from, resp) })
}

// InstallSnapshot implements raft.Transport. It uses a separate connection.
func (g *Group) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	p, err := g.node.peer(id)
	if err != nil {
		return err
	}
	p.hint(target)
	if err := p.sendSnapshot(g.ctx, g.id, args, resp, data); err != nil {
		return err
	}
	if resp.Success {
		g.matched(p.id, args.Term, args.LastLogIndex)
	}
	return nil
}

func (g *Group) matched(peer raft.ServerID, term, index uint64) {
	if on := g.node.config.OnMatched; on != nil && index > 0 {
		on(g.id, peer, term, index)
	}
}
