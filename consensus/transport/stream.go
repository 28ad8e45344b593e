package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// maxHead limits a stream's opening message. For a snapshot, this is mostly the group's configuration.
const maxHead = 1 << 20

// Each stream has its own connection. After the handshake, the opener sends a kindStream or kindSnapshot frame, the
// peer replies with kindGoAhead or kindRejection, and raw bytes follow. The opener waits for the reply, because closing a
// connection with unread data resets it and could lose a rejection.

// streamConn is a connection whose every read and write must make progress in time.
type streamConn struct {
	net.Conn
	reader   *bufio.Reader
	progress time.Duration
	node     *Node
	stop     func() bool
	ending   sync.Once
}

// Read implements io.Reader.
func (c *streamConn) Read(p []byte) (int, error) {
	if c.reader.Buffered() == 0 {
		deadlineFor(c.Conn.SetReadDeadline, c.progress)
	}
	n, err := c.reader.Read(p)
	c.node.count.streamBytesIn.Add(int64(n))
	return n, err
}

// streamWrite is how much is written under one deadline.
const streamWrite = 64 << 10

// Write implements io.Writer.
func (c *streamConn) Write(p []byte) (written int, err error) {
	for len(p) > 0 && err == nil {
		deadlineFor(c.Conn.SetWriteDeadline, c.progress)
		var n int
		n, err = c.Conn.Write(p[:min(len(p), streamWrite)])
		written += n
		p = p[n:]
	}
	c.node.count.streamBytesOut.Add(int64(written))
	return written, err
}

// Close implements io.Closer.
func (c *streamConn) Close() error {
	c.ending.Do(func() {
		c.stop()
		c.node.count.streams.Add(-1)
	})
	return c.Conn.Close()
}

func (n *Node) newStream(l *link) *streamConn {
	n.count.streams.Add(1)
	stop := context.AfterFunc(n.ctx, func() { _ = l.conn.Close() })
	return &streamConn{Conn: l.conn, reader: l.reader, progress: n.config.Timing.Progress, node: n, stop: stop}
}

// Stream opens a separate connection to a peer's Config.OnStream, for data too large for a call. It sends head, which
// is limited to 1 MiB, and returns once the peer accepts. The context applies only to opening; the caller must close
// the stream.
//
// Each read or write must progress within Timing.Progress, so a busy side must send keep-alives. Stream returns
// [ErrPeerBusy] if Limits.Streams are already open to the peer.
func (n *Node) Stream(ctx context.Context, to raft.ServerID, kind byte, head []byte) (net.Conn, error) {
	p, err := n.peer(to)
	if err != nil {
		return nil, err
	}
	return p.openStream(ctx, kindStream, uint32(kind), head)
}

// heldStream is an outgoing stream that releases its semaphore slot on Close.
type heldStream struct {
	*streamConn
	release func()
}

// Close implements io.Closer.
func (h *heldStream) Close() error {
	err := h.streamConn.Close()
	h.release()
	return err
}

func (p *peer) openStream(ctx context.Context, k kind, group uint32, head []byte) (*heldStream, error) {
	if len(head) > maxHead {
		return nil, fmt.Errorf("%w: stream's head of %d bytes", ErrTooLarge, len(head))
	}
	select {
	case p.streams <- struct{}{}:
	default:
		return nil, fmt.Errorf("%w: %d streams", ErrPeerBusy, cap(p.streams))
	}
	release := sync.OnceFunc(func() { <-p.streams })
	dialling, cancel := context.WithTimeout(ctx, p.node.config.Timing.Dial)
	defer cancel()
	l, err := p.reach(dialling, classStream, alwaysGreet)
	if err != nil {
		release()
		return nil, fmt.Errorf("%w: %w", ErrPeerDown, err)
	}
	h := &heldStream{p.node.newStream(l), release}
	stop := context.AfterFunc(ctx, func() { _ = h.Close() })
	if err = h.writeFrame(k, group, head); err != nil {
		err = fmt.Errorf("%w: %w", ErrPeerLost, err)
	} else {
		var f frame
		f, err = h.readFrame(kindGoAhead)
		err = f.checkResponse(kindGoAhead, err)
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		_ = h.Close()
		return nil, err
	}
	return h, nil
}

func (c *streamConn) writeFrame(k kind, group uint32, body []byte) error {
	buf := beginFrame(make([]byte, 0, frameHeader+len(body)), k, group, 0)
	_, err := c.Write(endFrame(append(buf, body...), 0))
	return err
}

// readFrame returns the next frame, skipping keep-alives unless want is kindWait.
func (c *streamConn) readFrame(want kind) (frame, error) {
	r := frameReader{r: c.reader, limit: maxHead}
	for {
		deadlineFor(c.SetReadDeadline, c.progress)
		f, err := r.read()
		if err != nil {
			return f, fmt.Errorf("%w: %w", ErrPeerLost, err)
		}
		if f.kind != kindWait || want == kindWait {
			return f, nil
		}
	}
}

func (c *streamConn) reject(why rejectReason, text string) {
	c.node.count.refusalsOut[why].Add(1)
	_ = c.writeFrame(kindRejection, 0, encodeRejection(nil, why, text))
}

// serveStream accepts and serves an incoming stream, unless the peer has too many.
func (n *Node) serveStream(l *link) {
	c := n.newStream(l)
	started := false
	p, err := n.peer(l.peer.ServerID())
	if err == nil {
		select {
		case p.served <- struct{}{}:
			started = n.run(func() {
				defer func() { <-p.served }()
				n.stream(c, l)
			})
		default:
		}
	}
	if !started {
		_, _ = c.Write(envelope(n.response(full).encode()))
		_ = c.Close()
	}
}

func (n *Node) stream(c *streamConn, l *link) {
	defer func() { _ = c.Close() }()
	if _, err := c.Write(n.welcome(l, 0)); err != nil {
		return
	}
	f, err := c.readFrame(kindWait)
	switch {
	case err != nil:
	case f.kind == kindSnapshot:
		n.receiveSnapshot(c, l, f)
	case f.kind == kindStream && n.config.OnStream != nil && f.group < 256:
		head := append([]byte(nil), f.body...)
		if c.writeFrame(kindGoAhead, 0, nil) == nil {
			n.config.OnStream(n.ctx, l.peer, byte(f.group), head, c)
		}
	default:
		c.reject(rejectedUnsupported, "")
	}
}

// sendSnapshot streams a snapshot and waits for the peer to restore it. There is no time limit as long as the peer
// sends keep-alives.
func (p *peer) sendSnapshot(ctx context.Context, group uint32, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	h, err := p.openStream(ctx, kindSnapshot, group, encodeSnapshot(nil, args))
	if err != nil {
		return err
	}
	defer func() { _ = h.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = h.Conn.Close() })
	defer stop()
	if _, err := io.CopyN(h, data, args.Size); err != nil {
		return fmt.Errorf("%w: sending a snapshot: %w", ErrPeerLost, err)
	}
	f, err := h.readFrame(kindSnapshotResponse)
	if err = f.checkResponse(kindSnapshotResponse, err); err != nil {
		return err
	}
	p.node.count.snapshots.Add(1)
	return decodeSnapshotResponse(f.body, sender{[]byte(p.id), nil}, resp)
}

func (n *Node) receiveSnapshot(c *streamConn, l *link, f frame) {
	request, err := decodeSnapshot(f.body, sender{[]byte(l.peer.ServerID()), []byte(l.address)})
	if err == nil {
		err = checkConfiguration(request.Configuration)
	}
	if err != nil {
		c.reject(rejectedFailed, err.Error())
		return
	}
	g := n.group(f.group)
	if g == nil {
		c.reject(rejectedUnknownGroup, "")
		return
	}
	if c.writeFrame(kindGoAhead, 0, nil) != nil {
		return
	}
	resp := make(chan raft.RPCResponse, 1)
	if !g.deliver(raft.RPC{Command: request, Reader: io.LimitReader(c, request.Size), RespChan: resp}) {
		c.reject(rejectedBusy, "")
		return
	}
	n.awaitRestore(c, g, resp)
}

// checkConfiguration rejects an encoded configuration that would make raft panic.
func checkConfiguration(data []byte) (err error) {
	defer func() {
		if recover() != nil {
			err = fmt.Errorf("%w: configuration", ErrCorrupt)
		}
	}()
	if len(data) > 0 {
		raft.DecodeConfiguration(data)
	}
	return nil
}

// awaitRestore sends keep-alives until raft has restored the snapshot, and then sends the response.
func (n *Node) awaitRestore(c *streamConn, g *Group, resp <-chan raft.RPCResponse) {
	ticker := time.NewTicker(n.config.Timing.Progress / 4)
	defer ticker.Stop()
	for {
		select {
		case r := <-resp:
			a, ok := r.Response.(*raft.InstallSnapshotResponse)
			if ok && errors.Is(r.Error, raft.ErrNothingNewToSnapshot) { // the log already covers it; see consensus.Config
				a.Success, r.Error = true, nil
			}
			if r.Error != nil || !ok {
				c.reject(rejectedFailed, fmt.Sprint(r.Error))
				return
			}
			_ = c.writeFrame(kindSnapshotResponse, g.id, encodeSnapshotResponse(nil, a))
			return
		case <-ticker.C:
			if c.writeFrame(kindWait, g.id, nil) != nil {
				return
			}
		case <-g.closed:
			c.reject(rejectedClosed, "")
			return
		case <-n.ctx.Done():
			return
		}
	}
}
