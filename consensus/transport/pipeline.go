package transport

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// In a pipeline, raft sends one batch of entries for each new write or commit timeout, however far behind the follower
// is. Outside it, raft sends one for each round trip. A pipeline therefore ends if its follower lacks more than
// catchUpEntries committed entries, and it has been idle for catchUpIdle.
const (
	catchUpEntries = 128
	catchUpIdle    = 100 * time.Millisecond
)

var errFollowerBehind = errors.New("transport: the follower catches up faster without a pipeline")

// pipeline implements raft.AppendPipeline for one peer. Futures are delivered in order.
type pipeline struct {
	group    *Group
	id       raft.ServerID
	target   raft.ServerAddress
	session  atomic.Pointer[session]
	window   *window
	pending  chan *appendFuture
	inFlight atomic.Int32 // appends in flight
	ready    chan raft.AppendFuture
	closed   chan struct{}
	ending   sync.Once
	// lastAppend is owned by raft's goroutine for the peer.
	lastAppend time.Time
}

// AppendEntriesPipeline implements raft.Transport.
func (g *Group) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	s, err := g.awaitSession(id, target, g.closed)
	if err != nil {
		return nil, err
	}
	p := &pipeline{
		group: g, id: id, target: target, window: newWindow(g.node.config.Limits), lastAppend: time.Now(),
		pending: make(chan *appendFuture, g.node.config.Limits.WindowFrames),
		ready:   make(chan raft.AppendFuture),
		closed:  make(chan struct{}),
	}
	p.session.Store(s)
	if !g.node.run(p.deliver) {
		return nil, ErrClosed
	}
	return p, nil
}

// AppendEntries implements raft.AppendPipeline. It blocks while the window is full, which delays only raft's goroutine
// for this peer.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	select {
	case <-p.closed:
		return nil, raft.ErrPipelineShutdown
	default:
	}
	if p.isCrawling(args) {
		return nil, errFollowerBehind
	}
	s := p.session.Load()
	select {
	case <-s.done:
		// Replace a connection that broke while idle. Reporting it to raft would delay an isolated write until raft's
		// next retry.
		if p.inFlight.Load() > 0 {
			return nil, ErrPeerLost // see resend
		}
		var err error
		if s, err = p.group.awaitSession(p.id, p.target, p.closed); err != nil {
			return nil, err
		}
		p.session.Store(s)
	default:
	}
	a := newAppendFuture(p.group, s, args, resp)
	p.inFlight.Add(1)
	select {
	case p.pending <- a:
	case <-p.closed:
		return nil, raft.ErrPipelineShutdown
	case <-s.done:
		return nil, ErrPeerLost
	}
	if err := a.send(p.window, p.closed); err != nil {
		return nil, err
	}
	return a, nil
}

// isCrawling notes the time of an append, and reports whether the pipeline should end so that its follower can catch up.
func (p *pipeline) isCrawling(args *raft.AppendEntriesRequest) bool {
	now := time.Now()
	idle := now.Sub(p.lastAppend) >= catchUpIdle && p.inFlight.Load() == 0
	p.lastAppend = now
	through := args.PrevLogEntry + uint64(len(args.Entries))
	return idle && args.LeaderCommitIndex > through+catchUpEntries
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.ready }

// Close implements raft.AppendPipeline. Responses to appends in flight are discarded.
func (p *pipeline) Close() error {
	p.ending.Do(func() { close(p.closed) })
	return nil
}

// deliver passes completed futures to raft until the pipeline closes. It closes the pipeline when the Group closes,
// because raft could otherwise block forever in AppendEntries during shutdown.
func (p *pipeline) deliver() {
	stop := context.AfterFunc(p.group.ctx, func() { _ = p.Close() })
	defer stop()
	defer func() { _ = p.Close() }()
	for {
		select {
		case a := <-p.pending:
			if !p.finish(a) {
				return
			}
		case <-p.closed:
			return
		case <-p.group.node.ctx.Done():
			return
		}
	}
}

// finish waits for an append and passes it to raft. If the connection broke, it first resends the unacknowledged
// appends. Any other failure closes the pipeline, which raft notices on its next append.
func (p *pipeline) finish(a *appendFuture) bool {
	if !p.wait(a) {
		return false
	}
	if a.err == nil {
		return p.emit(a)
	}
	select {
	case <-a.session.done:
		if p.resend(a) {
			return true
		}
	default:
	}
	_ = p.Close()
	return false
}

// emit passes a future to raft. The future must not have failed, because raft ignores the error and would count it as
// contact with the peer. It returns false after a rejection or a higher term, when raft stops consuming futures.
func (p *pipeline) emit(a *appendFuture) bool {
	p.inFlight.Add(-1)
	goesOn := a.response.Success && a.response.Term <= a.request.Term
	select {
	case p.ready <- a:
		return goesOn
	case <-p.closed:
		return false
	}
}

// resend resends, in order, the appends left unacknowledged by a broken connection. Appends are idempotent. Without
// this, raft would notice the failure on its next append and retry on the one after. On an idle group each takes up to
// two commit timeouts, and an isolated write would wait that long.
//
// If raft sends another append during the resend, it gets an error and leaves pipeline mode.
func (p *pipeline) resend(failed *appendFuture) bool {
	left := []*appendFuture{failed}
	for range resends {
		s, err := p.group.awaitSession(p.id, p.target, p.closed)
		if err != nil {
			return false
		}
		for a := p.waiting(); a != nil; a = p.waiting() {
			left = append(left, a)
		}
		for i, a := range left {
			<-a.done // after this, nothing writes to the response
			*a.response = raft.AppendEntriesResponse{}
			left[i] = newAppendFuture(p.group, s, a.request, a.response)
			_ = left[i].send(p.window, p.closed) // errors are checked below
		}
		for len(left) > 0 && p.wait(left[0]) && left[0].err == nil {
			if !p.emit(left[0]) {
				return false
			}
			left = left[1:]
		}
		if len(left) == 0 {
			p.session.Store(s)
			return true
		}
	}
	return false
}

// wait waits for an append to complete. It returns false if the pipeline closes first.
func (p *pipeline) wait(a *appendFuture) bool {
	select {
	case <-a.done:
		return true
	case <-p.closed:
		return false
	}
}

// waiting returns the next pending append without blocking, or nil.
func (p *pipeline) waiting() *appendFuture {
	select {
	case a := <-p.pending:
		return a
	default:
		return nil
	}
}
