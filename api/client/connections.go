package client

import (
	"container/list"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"time"
)

const (
	// A host that has responded within quietAfter has one dial in progress at most, because its other connections are
	// clearing the queue. Any other has quietDials. Each millisecond of distance adds one, up to maxDials.
	quietAfter           = 50 * time.Millisecond
	quietDials, maxDials = 4, 64
	// A dial is overtaken when the host responds on another connection this long after it began. Its handshake may never
	// end, so it then counts only against the limit of a quiet host.
	overtakenAfter = 100 * time.Millisecond
	// http2Streams is the number of requests that share an HTTP/2 connection. Few servers allow less.
	http2Streams = 100
)

// requestClass determines which of a host's connections a request may use. It is stored in the request's context.
type requestClass int

const (
	classShort requestClass = iota
	// classLong may use half of the connections.
	classLong
	// classHealthCheck never waits for other requests.
	classHealthCheck
)

type requestClassKey struct{}

// hostPool holds the connections to one host, and the requests that wait for one.
//
// A TLS handshake costs as much as ten reads, so a client that answered a backlog with handshakes would never clear it:
//
//   - Only a few dials are in progress at a time, and the other requests take the next free connection. net/http would
//     dial for each of them, and after a stall those handshakes keep a node from recovering. Every connection therefore
//     has an http.Transport of its own.
//   - Requests start in order, but one that has spent half of its time in the queue goes behind all others. Otherwise
//     every request would start just before its deadline, which closes an HTTP/1.1 connection.
//
// net/http closes sockets with its own locks held, so it must not be called with mu held.
type hostPool struct {
	config *Config
	// long has an element for each request of classLong that is waiting or in progress.
	long chan struct{}

	mu sync.Mutex
	// conns holds the connections that may get further requests. free lists those with room, the latest used last.
	conns map[*connection]struct{}
	free  []*connection
	// waiting holds *waiter values, oldest first, and late holds them newest first.
	waiting, late list.List
	active        int
	// dials holds the connections whose handshake has not ended.
	dials []*connection
	// distance is the shortest time that opening a socket has taken, or 0 if it is unknown.
	distance time.Duration
	// heard is the time of the latest response, and broken is set if a connection has broken since.
	heard          time.Time
	broken, closed bool
}

// connection is one connection of a hostPool, whose lock guards its fields.
type connection struct {
	transport *http.Transport
	// heard is the time of the latest response, or created if there was none.
	created, heard time.Time
	// capacity is the number of requests that the connection can carry. It is 0 until the handshake ends.
	active, capacity int
	dialled, retired bool
}

// waiter is a request that waits for a connection.
type waiter struct {
	lateAt  time.Time // zero if the request has no deadline
	element *list.Element
	granted chan *connection
}

func newHostPool(config *Config) *hostPool {
	long := make(chan struct{}, max(1, config.MaxConnections/2))
	return &hostPool{config: config, long: long, conns: map[*connection]struct{}{}}
}

// RoundTrip implements http.RoundTripper.
func (p *hostPool) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	class, _ := ctx.Value(requestClassKey{}).(requestClass)
	timer, _ := ctx.Value(attemptTimerKey{}).(*attemptTimer)
	timer.setQueued(true)
	c := p.acquire(ctx, class)
	timer.setQueued(false)
	if c == nil {
		if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.GetConn != nil {
			trace.GetConn(req.URL.Host) // without GotConn, this shows that nothing was sent
		}
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return nil, context.Cause(ctx)
	}
	if c.transport == nil { // nothing else uses it before its dial
		req = p.prepareDial(c, req)
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		p.release(c, class, false)
		return nil, err
	}
	release := func() { p.release(c, class, true) }
	resp.Body = &pooledBody{resp.Body, release, context.AfterFunc(ctx, release)}
	return resp, nil
}

// acquire waits for a connection, which may be a new one. It returns nil if ctx ends first.
func (p *hostPool) acquire(ctx context.Context, class requestClass) *connection {
	if class == classLong {
		select {
		case p.long <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
	}
	p.mu.Lock()
	mayStart := p.waiting.Len() == 0 && p.hasRoom()
	if mayStart || class == classHealthCheck {
		defer p.mu.Unlock()
		return p.take()
	}
	w := &waiter{granted: make(chan *connection, 1)}
	if deadline, ok := ctx.Deadline(); ok {
		w.lateAt = deadline.Add(-time.Until(deadline) / 2)
	}
	w.element = p.waiting.PushBack(w)
	p.serveAndUnlock()
	select {
	case c := <-w.granted:
		return c
	case <-ctx.Done():
	}
	p.mu.Lock()
	p.waiting.Remove(w.element) // a list ignores an element that it does not hold
	p.late.Remove(w.element)
	p.mu.Unlock()
	if len(w.granted) > 0 {
		p.release(<-w.granted, class, false)
	} else if class == classLong {
		<-p.long
	}
	return nil
}

// hasRoom reports whether another request may start. The caller holds p.mu.
func (p *hostPool) hasRoom() bool {
	if p.active >= p.config.MaxConnections {
		return false
	}
	if len(p.free) > 0 {
		return true
	}
	extra := int(p.distance.Milliseconds())
	if len(p.conns) >= p.config.MaxConnections || len(p.dials) >= min(quietDials+extra, maxDials) {
		return false
	}
	recent := 0
	for _, c := range p.dials {
		if p.heard.Sub(c.created) <= overtakenAfter {
			recent++
		}
	}
	return recent <= extra || time.Since(p.heard) > quietAfter
}

// take assigns a request to a free connection, or to a new one. The caller holds p.mu.
func (p *hostPool) take() *connection {
	p.active++
	if len(p.free) == 0 {
		now := time.Now()
		c := &connection{created: now, heard: now, active: 1}
		p.conns[c] = struct{}{}
		p.dials = append(p.dials, c)
		return c
	}
	last := len(p.free) - 1
	c := p.free[last]
	c.active++
	if c.active == c.capacity {
		p.free = slices.Delete(p.free, last, last+1)
	}
	return c
}

// serveAndUnlock starts as many waiting requests as there is room for, and releases p.mu.
func (p *hostPool) serveAndUnlock() {
	defer p.mu.Unlock()
	for p.waiting.Len() > 0 && p.hasRoom() {
		w := p.waiting.Remove(p.waiting.Front()).(*waiter)
		if !w.lateAt.IsZero() && time.Now().After(w.lateAt) {
			w.element = p.late.PushFront(w)
		} else {
			w.granted <- p.take()
		}
	}
	for p.late.Len() > 0 && p.hasRoom() {
		w := p.late.Remove(p.late.Front()).(*waiter)
		w.granted <- p.take()
	}
}

// release ends a request. A dial that it has begun continues, because it may take longer than any request waits.
func (p *hostPool) release(c *connection, class requestClass, responded bool) {
	if class == classLong {
		<-p.long
	}
	p.mu.Lock()
	if responded {
		p.heard, p.broken = time.Now(), false
		c.heard = p.heard
	}
	if p.closed || !c.dialled {
		p.retire(c)
	}
	if !c.retired && c.active == c.capacity {
		p.free = append(p.free, c)
	}
	p.active--
	c.active--
	unused := c.retired && c.active == 0
	p.serveAndUnlock()
	if unused && c.transport != nil {
		c.transport.CloseIdleConnections()
	}
}

// retire stops giving requests to a connection. The caller holds p.mu.
func (p *hostPool) retire(c *connection) {
	if c.retired {
		return
	}
	c.retired = true
	delete(p.conns, c)
	p.dials, p.free = without(p.dials, c), without(p.free, c)
}

func without(conns []*connection, c *connection) []*connection {
	return slices.DeleteFunc(conns, func(other *connection) bool { return other == c })
}

// discard retires the connections that match. Idle ones close at once, and the others after their requests.
func (p *hostPool) discard(match func(*connection) bool) {
	var idle []*connection
	p.mu.Lock()
	for c := range p.conns {
		if !match(c) {
			continue
		}
		p.retire(c)
		if c.active == 0 {
			idle = append(idle, c)
		}
	}
	p.serveAndUnlock()
	for _, c := range idle {
		c.transport.CloseIdleConnections()
	}
}

// discardFailed is called when a request that began at start has got no response. After a timeout or a second failure in
// a row, it discards the connections that have been quiet since. They may be dead too, and each would use up an attempt.
func (p *hostPool) discardFailed(start time.Time, err error) {
	p.mu.Lock()
	again := p.broken
	p.broken = true
	p.mu.Unlock()
	if again || isTimeout(err) {
		p.discard(func(c *connection) bool { return !c.heard.After(start) })
	}
}

// close discards all connections, including those that waiting requests go on to open.
func (p *hostPool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.discard(func(*connection) bool { return true })
}

// prepareDial gives a new connection its transport, and returns its first request with a hook for the handshake.
func (p *hostPool) prepareDial(c *connection, req *http.Request) *http.Request {
	plain := req.URL.Scheme == "http"
	c.transport = &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := p.dial(ctx, c, network, address)
			if err == nil && plain {
				p.establish(c, 1)
			}
			return conn, err
		},
		TLSClientConfig:     p.config.TLS.Clone(),
		TLSHandshakeTimeout: 10 * time.Second,
		ForceAttemptHTTP2:   p.config.HTTP2,
		MaxConnsPerHost:     1,
		IdleConnTimeout:     time.Minute, // a node closes idle connections after two
		// Pings detect a dead machine. TCP alone would keep its connection in use for about 15 minutes.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 5 * time.Second},
	}
	return req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		TLSHandshakeDone: func(state tls.ConnectionState, err error) {
			switch {
			case err != nil: // net/http closes the socket
			case state.NegotiatedProtocol == "h2":
				p.establish(c, http2Streams)
			default:
				p.establish(c, 1)
			}
		},
	}))
}

// dial opens a connection's socket.
func (p *hostPool) dial(ctx context.Context, c *connection, network, address string) (net.Conn, error) {
	p.mu.Lock()
	c.dialled = true
	p.mu.Unlock()
	start := time.Now()
	conn, err := p.config.DialContext(ctx, network, address)
	took := max(time.Since(start), 1)
	p.mu.Lock()
	defer p.serveAndUnlock()
	if err != nil {
		p.retire(c)
		return nil, err
	}
	if p.distance == 0 || took < p.distance {
		p.distance = took
	}
	return &pooledSocket{conn, p, c}, nil
}

// establish ends a connection's dial.
func (p *hostPool) establish(c *connection, capacity int) {
	p.mu.Lock()
	defer p.serveAndUnlock()
	if c.retired || c.capacity > 0 {
		return
	}
	p.dials = without(p.dials, c)
	c.capacity = capacity
	if c.active < capacity {
		p.free = append(p.free, c)
	}
}

// pooledSocket retires its connection when it is closed.
type pooledSocket struct {
	net.Conn
	pool *hostPool
	of   *connection
}

// Close implements net.Conn.
func (s *pooledSocket) Close() error {
	err := s.Conn.Close()
	s.pool.mu.Lock()
	defer s.pool.serveAndUnlock()
	s.pool.retire(s.of)
	return err
}

// pooledBody releases its connection when it is closed, unless the end of its request has done so. A wrapper may replace
// a body without closing it.
type pooledBody struct {
	io.ReadCloser
	release func()
	claim   func() bool
}

// Close implements io.Closer.
func (b *pooledBody) Close() error {
	err := b.ReadCloser.Close()
	if b.claim() {
		b.release()
	}
	return err
}
