package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// pollInterval is the longest time for which a session relies on Go's network poller to notice a frame.
const pollInterval = 25 * time.Millisecond

// pollingReader reads a connection again at each tick of pollInterval, instead of only when the poller reports data.
//
// The poller reports connections in the order in which they became readable, 128 at a time, and mostly when nothing else
// can run. A heartbeat would thus wait for every client's request that arrived before it. Timers are not in that queue.
// The ticks are those of the wall clock, so that all sessions of an idle node share a wake-up.
type pollingReader struct {
	// r reads conn, and must remain usable after a timeout, as bufio.Reader and tls.Conn do.
	r    io.Reader
	conn net.Conn
}

// pollingIfTCP returns a reader of the link. A simulated connection does not use the poller.
func pollingIfTCP(l *link) io.Reader {
	if tcpConn(l.conn) == nil {
		return l.reader
	}
	return newPollingReader(l.reader, l.conn)
}

func newPollingReader(r io.Reader, conn net.Conn) pollingReader {
	p := pollingReader{r, conn}
	_ = p.awaitTick() // Read reports a closed connection
	return p
}

func (p pollingReader) awaitTick() error {
	now := time.Now()
	return p.conn.SetReadDeadline(now.Add(pollInterval - now.Sub(now.Truncate(pollInterval))))
}

// Read implements io.Reader.
func (p pollingReader) Read(b []byte) (int, error) {
	for {
		n, err := p.r.Read(b)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if err := p.awaitTick(); err != nil || n > 0 {
			return n, err
		}
	}
}

// tcpConn returns the TCP connection below conn, or nil if there is none.
func tcpConn(conn net.Conn) *net.TCPConn {
	conn = rawConn(conn)
	if g, ok := conn.(*trackedConn); ok {
		conn = g.Conn
	}
	tcp, _ := conn.(*net.TCPConn)
	return tcp
}
