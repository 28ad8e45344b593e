package unary

import (
	"encoding/binary"
	"runtime"
	"sync"

	"golang.org/x/net/http2"
)

const (
	// queueBytes is how much may wait for the socket before senders wait too.
	queueBytes = 32 << 10
	// batchBytes is how much is worth a system call while other calls are about to answer.
	batchBytes = 4 << 10
)

// output is the state of writing a connection. Only whole frames and whole header blocks are queued, so those of
// gRPC and of direct calls can follow each other in any order.
//
// Both draw on the one window of the connection, and gRPC cannot be told that its window has shrunk. So direct calls
// borrow from it, and the client's updates repay them before gRPC gets the rest. If gRPC writes what was borrowed
// before that, its Write stalls.
type output struct {
	buffers *sync.Pool
	queued  *[]byte // nil when empty
	writing bool    // a goroutine is writing, and sees to what is queued meanwhile

	window   int64 // what the client accepts
	borrowed int64 // by how much gRPC's idea of it is too large
	stalled  bool
	watched  bool // readWhileStalled runs

	partial  []byte // what gRPC has written of a frame or a header block
	graceful bool   // its latest GOAWAY was not for an error
}

// buffer returns the queued frames. The caller appends to them and passes the result to queue.
func (o *output) buffer() []byte {
	if o.queued == nil {
		if o.queued, _ = o.buffers.Get().(*[]byte); o.queued == nil {
			o.queued = new([]byte)
		}
	}
	return *o.queued
}

func (o *output) queue(frames []byte) { *o.queued = frames }

func (o *output) length() int {
	if o.queued == nil {
		return 0
	}
	return len(*o.queued)
}

// credit takes an update of the window, and returns gRPC's part of it.
func (o *output) credit(bytes int64) int64 {
	repaid := min(bytes, o.borrowed)
	o.window += bytes
	o.borrowed -= repaid
	return bytes - repaid
}

// flush writes what is queued, unless another goroutine will. mu is held, but released meanwhile.
func (c *conn) flush() {
	if c.out.writing || c.out.queued == nil {
		return
	}
	c.out.writing = true
	if len(c.calls) > 0 && c.out.length() < batchBytes { // calls that are ready to run share the write
		c.mu.Unlock()
		runtime.Gosched()
		c.mu.Lock()
	}
	c.writeQueued()
}

// flushAside is flush for a goroutine that must not wait for the socket.
func (c *conn) flushAside() {
	if c.out.writing || c.out.queued == nil {
		return
	}
	c.out.writing = true
	c.server.workers.run(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.writeQueued()
	})
}

func (c *conn) writeQueued() {
	frames := c.out.queued
	c.out.queued = nil
	c.mu.Unlock()
	_, err := c.Conn.Write(*frames)
	*frames = (*frames)[:0]
	c.out.buffers.Put(frames)
	c.mu.Lock()
	c.out.writing = false
	if err != nil {
		c.fail(err)
		return
	}
	c.flushAside()
	c.writable.Broadcast()
}

// throttle sends a frame that the reader has queued. A client that provokes such frames and does not read them is not
// read either; answers alone never fill the queue that far. mu is held.
func (c *conn) throttle() {
	c.flushAside()
	for c.err == nil && c.out.length() > 4*queueBytes+c.server.config.HeaderBytes {
		c.writable.Wait()
	}
}

// await sends what is queued, or else waits for window or room. The caller then checks again. mu is held.
func (c *conn) await() {
	if c.out.writing || c.out.queued == nil {
		c.writable.Wait()
	} else {
		c.flush()
	}
}

// Write implements net.Conn. One goroutine of gRPC's calls it, with frames that are cut anywhere.
func (c *conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rest := p
	if len(c.out.partial) > 0 {
		c.out.partial = append(c.out.partial, p...)
		rest = c.out.partial
	}
	for n := wholeUnit(rest); n > 0 && c.err == nil; n = wholeUnit(rest) {
		c.relay(rest[:n])
		rest = rest[n:]
	}
	if c.err != nil {
		return 0, c.err
	}
	if len(rest) == 0 {
		c.out.partial = nil
	} else {
		c.out.partial = append(c.out.partial[:0], rest...)
	}
	c.flush()
	return len(p), nil
}

// wholeUnit is the length of the frame or header block that b begins with; 0 if some of it is missing.
func wholeUnit(b []byte) (n int) {
	for {
		h, payload, whole := cutFrame(b[n:])
		if !whole {
			return 0
		}
		n += frameHeadBytes + len(payload)
		if h.Type != http2.FrameHeaders && h.Type != http2.FrameContinuation || h.Flags.Has(http2.FlagHeadersEndHeaders) {
			return n
		}
	}
}

// relay queues a frame or a header block of gRPC's. mu is held.
func (c *conn) relay(unit []byte) {
	for c.err == nil && c.out.length() >= 2*queueBytes {
		c.await()
	}
	h, payload, _ := cutFrame(unit)
	switch h.Type {
	case http2.FrameData:
		c.relayData(h, payload)
		return
	case http2.FrameHeaders:
		if h.Flags.Has(http2.FlagHeadersEndStream) {
			delete(c.streams, h.StreamID)
		}
	case http2.FrameRSTStream:
		delete(c.streams, h.StreamID)
		if call := c.calls[h.StreamID]; call != nil { // for a malformed frame
			call.end()
		}
	case http2.FrameSettings:
		if h.Flags.Has(http2.FlagSettingsAck) {
			c.client.acknowledged++
		}
	case http2.FrameGoAway: // a client sends calls beyond the last stream again, so that must cover the direct ones
		c.draining, c.out.graceful = true, http2.ErrCode(binary.BigEndian.Uint32(payload[4:])) == http2.ErrCodeNo
		last := max(binary.BigEndian.Uint32(payload), c.lastTaken)
		c.out.queue(append(binary.BigEndian.AppendUint32(append(c.out.buffer(), unit[:frameHeadBytes]...), last), payload[4:]...))
		return
	}
	c.out.queue(append(c.out.buffer(), unit...))
}

// relayData queues a frame of data, which gRPC never pads, in as many pieces as the window demands.
func (c *conn) relayData(h http2.FrameHeader, data []byte) {
	for c.err == nil && int64(len(data)) > c.out.window {
		if n := int(c.out.window); n > 0 {
			c.out.queue(append(appendHead(c.out.buffer(), n, http2.FrameData, 0, h.StreamID), data[:n]...))
			c.out.window, data = 0, data[n:]
		}
		c.out.stalled = true
		if !c.out.watched {
			c.out.watched = true
			c.server.workers.run(c.readWhileStalled)
		}
		c.await()
	}
	c.out.stalled = false
	c.out.window -= int64(len(data))
	c.out.queue(append(appendHead(c.out.buffer(), len(data), http2.FrameData, h.Flags, h.StreamID), data...))
}

// readWhileStalled looks for the update that ends a stall: gRPC stops reading when it cannot write.
func (c *conn) readWhileStalled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for config := &c.server.config; c.err == nil && c.out.stalled && c.out.window == 0; {
		switch {
		case len(c.forwarded) > 2*config.WindowBytes+config.Streams<<10: // more than its window and the headers of all streams
			c.fail(errUnread)
		case c.reading:
			c.readable.Wait()
		default:
			c.readTurn()
		}
	}
	c.out.watched = false
}
