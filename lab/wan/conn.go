package wan

import (
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"vertebra/lab/alarm"
)

// Conn wraps a connection so that writes travel over out and reads over in. Wrap only one end, or the conditions apply
// twice.
func Conn(conn net.Conn, out, in *Link) net.Conn {
	c := &wideConn{Conn: conn, out: newDirection(out), in: newDirection(in)}
	go c.pumpOut()
	go c.pumpIn()
	return c
}

type wideConn struct {
	net.Conn
	out, in       *direction
	reads, writes deadline
}

// chunkBytes is how finely connections share a link.
const chunkBytes = 16 << 10

// burstBytes returns how many bytes arrive at once. A narrow link delivers packet by packet, as a real one does; a
// wider one delivers two milliseconds' worth, which needs fewer timers.
func (c Conditions) burstBytes() int {
	const packetBytes = 1460
	if c.BytesPerSecond == 0 {
		return chunkBytes
	}
	return max(c.BytesPerSecond/500, packetBytes)
}

// Read implements net.Conn.
func (c *wideConn) Read(p []byte) (int, error) { return c.in.pop(p, &c.reads) }

// Write implements net.Conn.
func (c *wideConn) Write(p []byte) (written int, err error) {
	for len(p) > 0 {
		n := min(len(p), chunkBytes)
		if err := c.out.push(p[:n], &c.writes); err != nil {
			return written, err
		}
		written += n
		p = p[n:]
	}
	return written, nil
}

// Close implements net.Conn. Written data still arrives unless the link is cut.
func (c *wideConn) Close() error {
	c.out.end(net.ErrClosed)
	c.in.abort(net.ErrClosed)
	return nil
}

// SetDeadline implements net.Conn.
func (c *wideConn) SetDeadline(t time.Time) error {
	c.reads.set(t)
	c.writes.set(t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *wideConn) SetReadDeadline(t time.Time) error {
	c.reads.set(t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *wideConn) SetWriteDeadline(t time.Time) error {
	c.writes.set(t)
	return nil
}

// pumpOut copies delayed writes to the wrapped connection, and closes it at the end.
func (c *wideConn) pumpOut() {
	defer func() { _ = c.Conn.Close() }()
	buf := make([]byte, chunkBytes)
	for {
		n, err := c.out.pop(buf, nil)
		if err != nil {
			c.out.abort(err)
			return
		}
		if _, err := c.Conn.Write(buf[:n]); err != nil {
			c.out.abort(err)
			return
		}
	}
}

// pumpIn queues data from the wrapped connection.
func (c *wideConn) pumpIn() {
	buf := make([]byte, chunkBytes)
	for {
		n, err := c.Conn.Read(buf)
		if n > 0 {
			if full := c.in.push(buf[:n], nil); full != nil {
				err = full
			}
		}
		if err != nil {
			c.in.end(err)
			c.out.abort(io.ErrClosedPipe)
			return
		}
	}
}

// direction holds one connection's bytes in flight over a link.
type direction struct {
	link *Link

	mu      sync.Mutex
	chunks  []chunk
	bytes   int
	last    time.Time // arrival of the last chunk: none overtakes it
	lost    bool      // dropped once: the stream has a hole and goes no further
	ended   error     // no more writes; queued data still arrives
	aborted error     // nothing arrives any more
	changed chan struct{}
	alarm   alarm.Alarm // set only until the direction is aborted
}

type chunk struct {
	data []byte
	due  time.Time
}

func newDirection(l *Link) *direction { return &direction{link: l, changed: make(chan struct{})} }

// wake wakes all waiters. The caller holds d.mu.
func (d *direction) wake() {
	close(d.changed)
	d.changed = make(chan struct{})
}

func (d *direction) end(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ended == nil {
		d.ended = err
		d.wake()
	}
}

func (d *direction) abort(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.alarm.Close()
	if d.aborted == nil {
		d.aborted, d.chunks, d.bytes = err, nil, 0
		d.wake()
	}
}

// push queues bytes, blocking while the buffer is full.
func (d *direction) push(p []byte, limit *deadline) error {
	for {
		cut, linkChanged := d.link.now()
		over, limitChanged := limit.wait()
		d.mu.Lock()
		err := d.over(cut.Cut)
		switch {
		case err == nil && d.ended != nil:
			err = d.ended
		case err == nil && cut.Cut == Drop:
			d.lost, d.chunks, d.bytes = true, nil, 0
		}
		if err == nil && d.bytes > 0 && d.bytes+len(p) > d.link.buffer() {
			changed := d.changed
			d.mu.Unlock()
			if err := pause(nil, over, changed, linkChanged, limitChanged); err != nil {
				return err
			}
			continue
		}
		if err == nil && !d.lost {
			for part := range slices.Chunk(slices.Clone(p), cut.burstBytes()) {
				due := d.link.arrival(len(part))
				if due.Before(d.last) {
					due = d.last
				}
				d.last = due
				d.chunks = append(d.chunks, chunk{part, due})
			}
			d.bytes += len(p)
			d.wake()
		}
		d.mu.Unlock()
		return err
	}
}

// over returns the error that aborted the stream, if any. The caller holds d.mu.
func (d *direction) over(cut Cut) error {
	if cut == Reset && d.aborted == nil {
		d.aborted, d.chunks, d.bytes = ErrReset, nil, 0
		d.wake()
	}
	return d.aborted
}

// pop returns bytes that have arrived; it waits for them.
func (d *direction) pop(p []byte, limit *deadline) (int, error) {
	for {
		conditions, linkChanged := d.link.now()
		over, limitChanged := limit.wait()
		d.mu.Lock()
		if err := d.over(conditions.Cut); err != nil {
			d.mu.Unlock()
			return 0, err
		}
		if conditions.Cut == Drop && !d.lost {
			d.lost, d.chunks, d.bytes = true, nil, 0
			d.wake()
		}
		// After Close nothing waits for a cut to heal.
		if d.ended != nil && (len(d.chunks) == 0 && !d.lost || conditions.Cut != Intact && d.ended == net.ErrClosed || d.lost && d.ended == net.ErrClosed) {
			err := d.ended
			d.mu.Unlock()
			return 0, err
		}
		var due <-chan time.Time
		if len(d.chunks) > 0 && conditions.Cut == Intact {
			wait := time.Until(d.chunks[0].due)
			if wait <= 0 {
				n := copy(p, d.chunks[0].data)
				d.chunks[0].data = d.chunks[0].data[n:]
				d.bytes -= n
				if len(d.chunks[0].data) == 0 {
					d.chunks[0].data = nil
					d.chunks = d.chunks[1:]
				}
				d.wake()
				d.mu.Unlock()
				return n, nil
			}
			due = time.After(wait)
			d.alarm.Set(wait)
		}
		changed := d.changed
		d.mu.Unlock()
		if err := pause(due, over, changed, linkChanged, limitChanged); err != nil {
			return 0, err
		}
	}
}

// pause waits for any of the channels. It returns a deadline error if over fires.
func pause(due, over <-chan time.Time, changed ...<-chan struct{}) error {
	select {
	case <-due:
	case <-over:
		return os.ErrDeadlineExceeded
	case <-changed[0]:
	case <-changed[1]:
	case <-changed[2]:
	}
	return nil
}

// deadline is a point in time that can be changed while it is waited for. Nil: none.
type deadline struct {
	mu      sync.Mutex
	at      time.Time
	changed chan struct{}
}

func (d *deadline) set(at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.at = at
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

func (d *deadline) wait() (over <-chan time.Time, changed <-chan struct{}) {
	if d == nil {
		return nil, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.changed == nil {
		d.changed = make(chan struct{})
	}
	if !d.at.IsZero() {
		over = time.After(time.Until(d.at))
	}
	return over, d.changed
}
