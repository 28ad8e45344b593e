package simnet

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// stream is one direction of a connection. Each write schedules one event, and each event delivers the oldest piece in
// flight, so data arrives in order whatever the delays are.
type stream struct {
	link     *Link
	epoch    int64 // the link's epoch when the connection was made
	from, to *conn
	// readable and writable wake a blocked reader and a blocked writer.
	readable, writable chan struct{}

	mu       sync.Mutex
	arrived  bytes.Buffer
	underway []piece
	unread   int   // bytes that are under way or have arrived
	ended    error // returned by Read once arrived is empty
	broken   error // returned by Write
}

// piece is the data of one Write. The last piece of a stream has end set instead.
type piece struct {
	data []byte
	end  error
}

// window is the number of unread bytes at which Write blocks.
const window = 1 << 20

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// conn is one end of a connection.
type conn struct {
	host          *Host
	epoch         int64 // the host's epoch when the connection was made
	in, out       *stream
	local, remote address
	reads, writes deadline
}

type address string

// Network implements net.Addr.
func (address) Network() string { return "simulated" }

// String implements net.Addr.
func (a address) String() string { return string(a) }

// pair creates both ends of a connection from the host to an address of another host.
func (h *Host) pair(there *Host, to string) (near, far *conn) {
	near = &conn{host: h, epoch: h.epoch.Load(), local: address(h.ip + ":0"), remote: address(to)}
	far = &conn{host: there, epoch: there.epoch.Load(), local: near.remote, remote: near.local}
	for from, to := range map[*conn]*conn{near: far, far: near} {
		s := &stream{link: from.host.To(to.host), from: from, to: to, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
		s.epoch = s.link.epoch.Load()
		from.out, to.in = s, s
	}
	for _, c := range []*conn{near, far} {
		c.host.mu.Lock()
		c.host.conns[c] = true
		c.host.mu.Unlock()
	}
	return near, far
}

// isForgotten reports whether the host has lost its state for the connection.
func (c *conn) isForgotten() bool { return c.host.IsOff() || c.host.epoch.Load() != c.epoch }

// send transmits a piece. The caller holds s.mu.
func (s *stream) send(p piece) {
	s.underway, s.unread = append(s.underway, p), s.unread+len(p.data)
	s.link.carry("stream", true, s.arrive)
}

func (s *stream) arrive() {
	s.mu.Lock()
	first := s.underway[0]
	s.underway = s.underway[1:]
	if s.link.epoch.Load() != s.epoch {
		s.mu.Unlock()
		return
	}
	refused := s.to.isForgotten() || s.ended != nil
	if !refused {
		s.arrived.Write(first.data)
		s.ended = first.end
		signal(s.readable)
	}
	s.mu.Unlock()
	if refused && first.end == nil && !s.to.host.IsOff() {
		s.to.out.link.carry("reset", true, func() { s.from.end(syscall.ECONNRESET, nil) })
	}
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	s := c.in
	for {
		over := c.reads.wait()
		s.mu.Lock()
		n, _ := s.arrived.Read(p)
		if s.unread >= window {
			signal(s.writable)
		}
		s.unread -= n
		err := s.ended
		s.mu.Unlock()
		if n > 0 || len(p) == 0 {
			return n, nil
		}
		if err != nil {
			signal(s.readable) // for other readers
			return 0, err
		}
		select {
		case <-s.readable:
		case <-over:
			return 0, os.ErrDeadlineExceeded
		}
	}
}

// Write implements net.Conn.
//
// On a narrow link it blocks for as long as the data takes, and sends it in segments, so that it arrives steadily.
func (c *conn) Write(p []byte) (written int, err error) {
	for {
		segment, takes := c.out.link.nextSegment(p[written:])
		if takes > 0 {
			select {
			case <-time.After(takes):
			case <-c.writes.wait():
				return written, os.ErrDeadlineExceeded
			}
		}
		n, err := c.writePiece(segment)
		if written += n; err != nil || written == len(p) {
			return written, err
		}
	}
}

// segmentBytes is the size of the segments on a narrow link.
const segmentBytes = 1460

// nextSegment returns the start of p that is sent at once, and the time that the link needs for it.
func (l *Link) nextSegment(p []byte) ([]byte, time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.BytesPerSecond == 0 {
		return p, 0
	}
	p = p[:min(len(p), segmentBytes)]
	return p, time.Duration(len(p)) * time.Second / time.Duration(l.BytesPerSecond)
}

func (c *conn) writePiece(p []byte) (int, error) {
	if c.isForgotten() {
		c.end(syscall.ECONNRESET, nil)
	}
	for s := c.out; ; {
		s.mu.Lock()
		err := s.broken
		if err == nil && s.unread < window {
			s.send(piece{data: bytes.Clone(p)})
			s.mu.Unlock()
			return len(p), nil
		}
		s.mu.Unlock()
		if err != nil {
			signal(s.writable) // for other writers
			return 0, err
		}
		select {
		case <-s.writable:
		case <-c.writes.wait():
			return 0, os.ErrDeadlineExceeded
		}
	}
}

// Close implements net.Conn. Data that was already written still arrives.
func (c *conn) Close() error {
	c.end(net.ErrClosed, io.EOF)
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	c.in.arrived.Reset()
	return nil
}

// end ends the connection. This end fails with here. The peer fails with there, or is not told if there is nil.
func (c *conn) end(here, there error) {
	c.host.mu.Lock()
	delete(c.host.conns, c)
	c.host.mu.Unlock()
	c.out.mu.Lock()
	if c.out.broken == nil && there != nil && !c.isForgotten() {
		c.out.send(piece{end: there})
	}
	c.out.broken = cmp.Or(c.out.broken, here)
	c.out.mu.Unlock()
	c.in.mu.Lock()
	c.in.ended = cmp.Or(c.in.ended, here)
	c.in.mu.Unlock()
	signal(c.out.writable)
	signal(c.in.readable)
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	c.reads.set(t)
	c.writes.set(t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.reads.set(t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writes.set(t)
	return nil
}

// deadline closes a channel at a time that can be changed.
type deadline struct {
	mu    sync.Mutex
	timer *time.Timer
	over  chan struct{}
}

func (d *deadline) wait() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.over == nil {
		d.over = make(chan struct{})
	}
	return d.over
}

func (d *deadline) set(at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil && !d.timer.Stop() {
		<-d.over // it is about to be closed
	}
	d.timer = nil
	if d.over == nil || isClosed(d.over) {
		d.over = make(chan struct{})
	}
	if at.IsZero() {
		return
	}
	if left := time.Until(at); left > 0 {
		over := d.over
		d.timer = time.AfterFunc(left, func() { close(over) })
		return
	}
	close(d.over)
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
