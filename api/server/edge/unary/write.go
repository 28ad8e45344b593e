package unary

import (
	"encoding/binary"
	"runtime"
	"sync"

	"golang.org/x/net/http2"
)

const (
	// queueBytes is the size of the write queue at which senders block.
	queueBytes = 32 << 10
	// batchBytes is the queue size below which a flush first yields, so that other calls can share the system call.
	batchBytes = 4 << 10
)

// output is a connection's write state. Only whole frames and header blocks are queued, so gRPC's output and direct
// responses can be interleaved freely.
//
// Both use the connection's send window, but HTTP/2 has no frame that would shrink gRPC's view of it. Direct calls
// therefore borrow from the window, and the client's updates repay the loan before gRPC sees the rest. If gRPC tries to
// use borrowed bytes, its Write stalls.
type output struct {
	buffers *sync.Pool
	queued  *[]byte // nil when empty
	writing bool    // a goroutine is writing, and will also flush later frames

	window   int64 // the real send window
	borrowed int64 // the amount by which gRPC overestimates it
	stalled  bool
	watched  bool // readWhileStalled runs

	partial  []byte // an incomplete frame or header block from gRPC
	graceful bool   // gRPC's latest GOAWAY had no error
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

// credit applies a window update, and returns the part to forward to gRPC.
func (o *output) credit(bytes int64) int64 {
	repaid := min(bytes, o.borrowed)
	o.window += bytes
	o.borrowed -= repaid
	return bytes - repaid
}

// flush writes the queue, unless another goroutine is writing. It releases mu during the write.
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

// flushAsync is like flush, but writes in another goroutine.
func (c *conn) flushAsync() {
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
	c.flushAsync()
	c.writable.Broadcast()
}

// throttle flushes a frame that the reader has queued, and blocks the reader if the client provokes such frames without
// reading them. Responses alone never reach this limit. mu is held.
func (c *conn) throttle() {
	c.flushAsync()
	for c.err == nil && c.out.length() > 4*queueBytes+c.server.config.HeaderBytes {
		c.writable.Wait()
	}
}

// await flushes the queue, or else waits for window or queue space. The caller must recheck its condition. mu is held.
func (c *conn) await() {
	if c.out.writing || c.out.queued == nil {
		c.writable.Wait()
	} else {
		c.flush()
	}
}

// Write implements net.Conn. gRPC calls it from one goroutine, and p may end within a frame.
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

// wholeUnit returns the length of the frame or header block at the start of b, or 0 if it is incomplete.
func wholeUnit(b []byte) (n int) {
	for {
		h, payload, whole := peekFrame(b[n:])
		if !whole {
			return 0
		}
		n += frameHeadBytes + len(payload)
		if h.Type != http2.FrameHeaders && h.Type != http2.FrameContinuation || h.Flags.Has(http2.FlagHeadersEndHeaders) {
			return n
		}
	}
}

// relay queues a frame or header block from gRPC. mu is held.
func (c *conn) relay(unit []byte) {
	for c.err == nil && c.out.length() >= 2*queueBytes {
		c.await()
	}
	h, payload, _ := peekFrame(unit)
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
	case http2.FrameGoAway: // the last stream ID must cover direct calls, or the client would resend them
		c.draining, c.out.graceful = true, http2.ErrCode(binary.BigEndian.Uint32(payload[4:])) == http2.ErrCodeNo
		last := max(binary.BigEndian.Uint32(payload), c.lastDirectID)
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

// readWhileStalled keeps reading until a window update ends the stall, because gRPC stops reading when it cannot write.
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
