package transport

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// session is one connection to a peer. It has a reader goroutine, a writer goroutine, a send queue and a table of
// pending requests.
type session struct {
	node      *Node
	peer      *peer
	link      *link
	from      sender // sender reported to raft for incoming messages
	preamble  []byte // written before any frame
	isStandby bool   // it was dialled beside another
	queue     *queue
	calls     calls
	served    servedCalls
	probes    chan [][]byte   // passes the frames of a probe to the writer
	handed    chan func()     // passes calls to idle workers
	idle      chan struct{}   // semaphore that limits idle workers
	ctx       context.Context // ends with the session
	cancel    context.CancelFunc
	done      <-chan struct{}

	// serving counts the calls being handled. The limit applies per kind, so that writes blocked on a slow disk cannot
	// starve reads.
	serving [math.MaxUint8 + 1]atomic.Int32

	ending       sync.Once
	lastReceived atomic.Int64 // node uptime when the last frame arrived
	rtt          roundTrips
	in, out      traffic
	// silent is set if the session was closed because the peer stopped responding.
	silent atomic.Bool
}

func newSession(p *peer, l *link, preamble []byte) *session {
	n := p.node
	s := &session{
		node: n, peer: p, link: l, preamble: preamble, queue: newQueue(n.config),
		from:   sender{[]byte(p.id), []byte(l.address)},
		handed: make(chan func()), idle: make(chan struct{}, maxIdleWorkers), probes: make(chan [][]byte, 1),
	}
	s.ctx, s.cancel = context.WithCancel(n.ctx)
	s.done = s.ctx.Done()
	s.calls.waiting = map[uint64]*call{}
	now := n.uptime(time.Now())
	s.lastReceived.Store(now)
	s.in.sampled, s.out.sampled = now, now
	return s
}

// start starts the session's goroutines. The caller must hold the peer's lock.
func (s *session) start() {
	if !s.node.run(s.read) || !s.node.run(s.write) {
		s.node.tasks.Go(func() { s.close(ErrClosed) })
		return
	}
	s.node.count.connections.Add(1)
	limitUnsent(s.link.conn)
	s.ping(time.Now())
	s.queue.signal()
}

// close closes the session and fails its pending requests with err. It is idempotent, and s may be nil.
func (s *session) close(err error) {
	if s == nil {
		return
	}
	s.ending.Do(func() {
		s.peer.lost(s) // first, so that a sender that sees the failure does not retry on this session
		s.cancel()
		_ = rawConn(s.link.conn).Close()
		s.queue.close(err)
		s.calls.close(err)
		s.node.config.Logger.Debug("connection ended", "peer", s.peer.id, "error", err)
	})
}

// read reads frames until the connection ends.
func (s *session) read() {
	limit := s.node.config.Limits.FrameBytes
	r, large := frameReader{r: pollingIfTCP(s.link), limit: limit}, reassembler{limit: limit}
	for {
		f, err := r.read()
		if err == nil {
			now := s.node.uptime(time.Now())
			previous := s.lastReceived.Swap(now)
			s.peer.countFrame(len(f.body)+frameHeader, time.Duration(now-previous))
			s.peer.noteHeard(now)
			s.node.count.framesIn.Add(1)
			s.node.count.bytesIn.Add(int64(len(f.body) + frameHeader))
			s.in.unsampled.Add(int64(len(f.body) + frameHeader))
			whole := f.kind != kindPiece
			if !whole {
				f, whole, err = large.add(f)
			}
			if whole {
				err = s.receive(f)
			}
		}
		if err != nil {
			s.close(fmt.Errorf("%w: %w", ErrPeerLost, err))
			return
		}
	}
}

// write drains the send queue until the connection closes.
func (s *session) write() {
	batch := s.preamble
	for {
		err := s.send(batch)
		if err == nil {
			err = s.writeProbe()
		}
		if err != nil {
			s.close(fmt.Errorf("%w: %w", ErrPeerLost, err))
			return
		}
		if cap(batch) > 2*batchBytes {
			batch = nil
		}
		batch = batch[:0]
		// Build term queries and visible indexes just before writing, to batch as many as possible.
		if round := s.queue.nextRound(); round != nil {
			batch = s.appendTermRound(batch, round)
		}
		batch = s.peer.appendVisible(batch)
		batch = s.queue.take(batch, s.node.release)
		if len(batch) > 0 {
			continue
		}
		select {
		case <-s.queue.wake:
			runtime.Gosched() // let other runnable senders join this write
		case <-s.done:
			return
		}
	}
}

// send writes whole frames to the connection. Only the writer calls it.
func (s *session) send(frames []byte) error {
	if len(frames) == 0 {
		return nil
	}
	s.peer.count.writes.Add(1)
	s.peer.count.bytes.Add(int64(len(frames)))
	s.node.count.writes.Add(1)
	s.node.count.bytesOut.Add(int64(len(frames)))
	s.out.unsampled.Add(int64(len(frames)))
	_, err := s.link.conn.Write(frames)
	return err
}

// push queues a frame.
func (s *session) push(frame []byte, p priority) error {
	err := s.queue.push(frame, p)
	if err == nil {
		s.node.count.framesOut.Add(1)
	} else {
		s.node.count.dropped.Add(1)
	}
	return err
}

// reply queues a response. If the queue is full, the response is dropped and the peer times out.
func (s *session) reply(p priority, k kind, group uint32, id uint64, body func([]byte) []byte) {
	buf := beginFrame(s.node.buffer(), k, group, id)
	buf = endFrame(body(buf), 0)
	_ = s.push(buf, p.of(buf))
}

func (s *session) reject(group uint32, id uint64, why rejectReason, text string) {
	s.node.count.refusalsOut[why].Add(1)
	s.reply(urgent, kindRejection, group, id, func(b []byte) []byte { return encodeRejection(b, why, text) })
}

// check expires overdue requests and pings the peer. If pings get no response, as on a half-open connection, it first
// looks for a replacement, and then closes the session.
func (s *session) check(now time.Time) {
	silence := s.node.uptime(now) - s.lastReceived.Load()
	if silence > int64(s.node.config.Timing.Silence) {
		s.silent.Store(true)
		s.close(fmt.Errorf("%w: silent for %v", ErrPeerLost, time.Duration(silence).Round(time.Millisecond)))
		return
	}
	if silence > int64(s.node.config.Timing.Standby) {
		s.peer.dialStandby(s)
	}
	s.calls.expire(now, silence > int64(s.node.config.Timing.Failover))
	s.in.sample(s.node.uptime(now))
	s.out.sample(s.node.uptime(now))
	s.ping(now)
}

func (s *session) ping(now time.Time) {
	s.reply(urgent, kindPing, 0, 0, func(b []byte) []byte { return binary.LittleEndian.AppendUint64(b, uint64(s.node.uptime(now))) })
}

// call is a pending request. Its finish function is called once, either with the response, on the read loop, or with an
// error.
type call struct {
	deadline time.Time
	finish   func(f frame, err error)
	// elsewhere, if set, reports whether the caller can use another peer.
	elsewhere func() bool
}

// calls is a session's table of pending requests.
type calls struct {
	mu        sync.Mutex
	closedErr error
	last      uint64
	waiting   map[uint64]*call
}

// add registers a request and returns its ID.
func (c *calls) add(deadline time.Time, finish func(frame, error)) (uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closedErr != nil {
		return 0, c.closedErr
	}
	c.last++
	c.waiting[c.last] = &call{deadline: deadline, finish: finish}
	return c.last, nil
}

// remove unregisters a request. It returns false if the request is already being completed.
func (c *calls) remove(id uint64) (*call, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w, ok := c.waiting[id]
	delete(c.waiting, id)
	return w, ok
}

// finish delivers a response to its request. Late responses are dropped.
func (c *calls) finish(f frame) {
	if w, ok := c.remove(f.id); ok {
		w.finish(f, nil)
	}
}

// release allows a request to fail early if the peer is silent and elsewhere returns true.
func (c *calls) release(id uint64, elsewhere func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w := c.waiting[id]; w != nil {
		w.elsewhere = elsewhere
	}
}

// expire fails overdue requests and, if silent is set, those whose caller can use another peer.
func (c *calls) expire(now time.Time, silent bool) {
	c.mu.Lock()
	late := map[*call]error{}
	for id, w := range c.waiting {
		switch {
		case now.After(w.deadline):
			late[w] = ErrTimeout
		case silent && w.elsewhere != nil && w.elsewhere():
			late[w] = fmt.Errorf("%w: silent, and others can answer", ErrPeerLost)
		default:
			continue
		}
		delete(c.waiting, id)
	}
	c.mu.Unlock()
	for w, err := range late {
		w.finish(frame{}, err)
	}
}

func (c *calls) close(err error) {
	c.mu.Lock()
	waiting := c.waiting
	c.closedErr, c.waiting = err, map[uint64]*call{}
	c.mu.Unlock()
	for _, w := range waiting {
		w.finish(frame{}, err)
	}
}

// request sends a request. Unless it returns an error, finish is called exactly once.
func (s *session) request(p priority, k kind, group uint32, timeout time.Duration, encode func([]byte) []byte, finish func(frame, error)) (id uint64, err error) {
	id, err = s.calls.add(time.Now().Add(timeout), finish)
	if err != nil {
		return 0, err
	}
	buf := endFrame(encode(beginFrame(s.node.buffer(), k, group, id)), 0)
	if len(buf)-frameHeader > s.node.config.Limits.FrameBytes {
		err = fmt.Errorf("%w: frame of %d bytes", ErrTooLarge, len(buf))
	} else {
		err = s.push(buf, p.of(buf))
	}
	if err != nil {
		if _, mine := s.calls.remove(id); !mine {
			return id, nil // finish receives the error
		}
	}
	return id, err
}

// checkResponse returns an error unless err is nil and f is a response of the expected kind.
func (f frame) checkResponse(want kind, err error) error {
	switch {
	case err != nil:
		return err
	case f.kind == kindRejection:
		return decodeRejection(f.body)
	case f.kind != want:
		return fmt.Errorf("%w: answer of kind %d", ErrCorrupt, f.kind)
	default:
		return nil
	}
}
