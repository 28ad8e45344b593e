package transfer

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"
)

// frameConn is a connection that carries frames, each with a kind, a length and a body. It allows concurrent writers and one
// reader.
//
// Deadlines use real time, because the injected clock cannot interrupt a read. A transport stream overrides them with
// its own, which are about as long.
type frameConn struct {
	conn   net.Conn
	reader *bufio.Reader
	timing Timing
	clock  Clock

	writeLock chan struct{} // write lock
	scratch   []byte        // guarded by the write lock
	failed    error         // guarded by the write lock; sticky, as a partial frame may have been sent

	body []byte // body of the last frame read
	// stallTimeout is how long read waits while receiving only keepalives; 0 means forever.
	stallTimeout time.Duration
	meter        *rateMeter // may be nil
}

func newFrameConn(conn net.Conn, timing Timing, clock Clock) *frameConn {
	return &frameConn{
		conn: conn, reader: bufio.NewReaderSize(conn, chunkBytes), timing: timing, clock: clock,
		writeLock: make(chan struct{}, 1),
	}
}

// write sends one frame. Its errors are ErrLost.
func (l *frameConn) write(k kind, body []byte) error {
	l.writeLock <- struct{}{}
	defer func() { <-l.writeLock }()
	return l.writeLocked(k, body, l.timing.IOTimeout)
}

func (l *frameConn) writeLocked(k kind, body []byte, within time.Duration) error {
	if l.failed != nil {
		return l.failed
	}
	l.scratch = append(l.scratch[:0], byte(k))
	l.scratch = binary.BigEndian.AppendUint32(l.scratch, uint32(len(body)))
	l.scratch = append(l.scratch, body...)
	_ = l.conn.SetWriteDeadline(time.Now().Add(within))
	if _, err := l.conn.Write(l.scratch); err != nil {
		l.failed = fmt.Errorf("%w: %w", ErrLost, err)
	}
	return l.failed
}

// send writes a multi-frame message: a header frame that ends with the size, then chunks. It calls pace before each
// chunk.
func (l *frameConn) send(k kind, head, content []byte, pace func(bytes int) error) error {
	if err := l.write(k, binary.AppendUvarint(head, uint64(len(content)))); err != nil {
		return err
	}
	return l.sendChunks(content, pace)
}

// sendChunks writes content in chunks, all but the last of which are full. It calls pace before each.
func (l *frameConn) sendChunks(content []byte, pace func(bytes int) error) error {
	for len(content) > 0 {
		n := min(len(content), chunkBytes)
		if err := pace(n); err != nil {
			return err
		}
		if err := l.write(kindChunk, content[:n]); err != nil {
			return err
		}
		content = content[n:]
	}
	return nil
}

// closeWithError sends err and closes the connection. The error frame may come between two chunks of a part. Without it, the
// receiver would assume a network failure and reconnect.
func (l *frameConn) closeWithError(err error) {
	const within = time.Second
	select {
	case l.writeLock <- struct{}{}:
		_ = l.writeLocked(kindError, toRemoteError(err).encode(), within)
		<-l.writeLock
	case <-l.clock.After(within):
	}
	_ = l.conn.Close()
}

// sendKeepalives sends keepalives until ctx is done or a write fails.
func (l *frameConn) sendKeepalives(ctx context.Context) {
	for {
		select {
		case <-l.clock.After(l.timing.KeepaliveInterval):
			if l.write(kindKeepalive, nil) != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// read returns the next frame, skipping keepalives and converting an error frame to an error. The body is valid until
// the next read.
func (l *frameConn) read() (kind, []byte, error) {
	began := l.clock.Now()
	for {
		k, err := l.readAny()
		switch {
		case err != nil:
			return 0, nil, err
		case k == kindKeepalive && len(l.body) == 0:
			if l.stallTimeout > 0 && l.clock.Now().Sub(began) > l.stallTimeout {
				return 0, nil, fmt.Errorf("%w: nothing for %v", ErrStalled, l.stallTimeout)
			}
		case k == kindKeepalive:
			// This is some other frame with a corrupt kind. If it were skipped, both sides would exchange keepalives
			// forever.
			return 0, nil, fmt.Errorf("%w: keepalive with a body of %d bytes", ErrProtocol, len(l.body))
		case k == kindError:
			return 0, nil, decodeRemoteError(l.body)
		default:
			return k, l.body, nil
		}
	}
}

func (l *frameConn) readAny() (kind, error) {
	_ = l.conn.SetReadDeadline(time.Now().Add(l.timing.IOTimeout))
	var header [frameHeader]byte
	if _, err := io.ReadFull(l.reader, header[:]); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrLost, err)
	}
	n := binary.BigEndian.Uint32(header[1:])
	if n > chunkBytes {
		return 0, fmt.Errorf("%w: frame of %d bytes", ErrProtocol, n)
	}
	if cap(l.body) < int(n) {
		l.body = make([]byte, n, chunkBytes)
	}
	l.body = l.body[:n]
	if _, err := io.ReadFull(l.reader, l.body); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrLost, err)
	}
	return kind(header[0]), nil
}

// readMessage returns a message of the given size.
func (l *frameConn) readMessage(size, limit uint64) (content []byte, err error) {
	err = l.readSized(size, limit, func(chunk []byte) error {
		content = append(content, chunk...)
		return nil
	})
	return content, err
}

// readSized passes the chunks of a message of the given size to each.
func (l *frameConn) readSized(size, limit uint64, each func(chunk []byte) error) error {
	if size > limit {
		return fmt.Errorf("%w: message of %d bytes exceeds the limit of %d", ErrProtocol, size, limit)
	}
	for left := size; left > 0; {
		began := l.clock.Now()
		k, chunk, err := l.read()
		if err != nil {
			return err
		}
		if k != kindChunk || len(chunk) == 0 || uint64(len(chunk)) > left {
			return fmt.Errorf("%w: frame of kind %d, %d bytes, within a message", ErrProtocol, k, len(chunk))
		}
		left -= uint64(len(chunk))
		if len(chunk) < chunkBytes && left > 0 {
			// Only the last chunk is short, so the announced size is corrupt.
			return fmt.Errorf("%w: %d bytes where %d were announced", ErrProtocol, size-left, size)
		}
		if err := l.meter.note(len(chunk), l.clock.Now().Sub(began)); err != nil {
			return err
		}
		if err := each(chunk); err != nil {
			return err
		}
	}
	return nil
}

// readToEnd passes the chunks of a message that ends with kindEnd to each.
func (l *frameConn) readToEnd(limit uint64, each func(chunk []byte) error) error {
	ready := false // after a short chunk, the source has to read or rewrite the next piece
	for {
		began := l.clock.Now()
		k, chunk, err := l.read()
		if err != nil {
			return err
		}
		if k == kindEnd && len(chunk) == 0 {
			return nil
		}
		if k != kindChunk || len(chunk) == 0 || uint64(len(chunk)) > limit {
			return fmt.Errorf("%w: frame of kind %d, %d bytes, within a table", ErrProtocol, k, len(chunk))
		}
		if ready {
			if err := l.meter.note(len(chunk), l.clock.Now().Sub(began)); err != nil {
				return err
			}
		}
		limit, ready = limit-uint64(len(chunk)), len(chunk) == chunkBytes
		if err := each(chunk); err != nil {
			return err
		}
	}
}
