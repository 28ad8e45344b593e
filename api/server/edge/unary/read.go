package unary

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	readBytes = 32 << 10
	// maxRunning limits a connection's running direct calls. Further calls go to gRPC, which counts cancelled calls
	// until they return, so rapid resets gain a client at most this many.
	maxRunning = 128
	// pingsPerResponse is the number of pings acknowledged here after a direct response. Clients ping on receiving data
	// to size their windows, and gRPC tolerates as many after its own responses.
	pingsPerResponse = 3
	// activityInterval is the interval at which gRPC gets a dummy frame while a client makes only direct calls, so that its
	// keepalive sees activity.
	activityInterval = time.Second
	// frameIgnored is a type of frame that is reserved for experiments.
	frameIgnored http2.FrameType = 0xff
)

var (
	errHeaderBlock = errors.New("unary: a header block is too large")
	errContinued   = errors.New("unary: a header block continues after an invalid field")
	errUnread      = errors.New("unary: the client keeps sending without opening its flow-control window")
)

// input is the state of reading a connection.
type input struct {
	socket  *bufio.Reader
	framer  *http2.Framer // reads socket
	greeted bool          // the client preface has been forwarded
	lastID  uint32        // highest stream ID so far
	taken   int           // direct request bytes not yet returned to the client's window

	decoder    *hpack.Decoder
	fields     []hpack.HeaderField // of the latest header block, up to the first that is over the limit
	fieldsRoom int
	checked    int // how many of fields are known to be valid

	// Header blocks are re-encoded for gRPC, whose HPACK table lacks the entries from direct calls.
	encoder *hpack.Encoder
	block   bytes.Buffer

	forward     []byte // frames for gRPC
	lastForward time.Time
}

func (in *input) open(socket io.Reader, headerBytes int) {
	in.socket = bufio.NewReaderSize(socket, readBytes)
	in.framer = http2.NewFramer(nil, in.socket)
	in.framer.SetMaxReadFrameSize(frameBytes)
	in.framer.SetReuseFrames()
	in.encoder = hpack.NewEncoder(&in.block)
	in.decoder = hpack.NewDecoder(tableBytes, func(f hpack.HeaderField) {
		in.fields = append(in.fields, f)
		if in.fieldsRoom -= int(f.Size()); in.fieldsRoom < 0 {
			in.decoder.SetEmitEnabled(false)
		}
	})
	in.decoder.SetMaxStringLength(headerBytes)
}

// Read implements net.Conn. It starts direct calls, and returns all other frames.
func (c *conn) Read(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.forwarded) == 0 {
		switch {
		case c.err != nil:
			return 0, c.err
		case c.reading:
			c.readable.Wait()
		default:
			c.readTurn()
		}
	}
	n := copy(p, c.forwarded)
	switch {
	case n < len(c.forwarded):
		c.forwarded = c.forwarded[n:]
	case cap(c.forwarded) <= readBytes:
		c.forwarded = c.forwarded[:0]
	default:
		c.forwarded = nil
	}
	return n, nil
}

// readTurn reads until it has frames for gRPC and no more are buffered. It releases mu while reading.
func (c *conn) readTurn() {
	in := &c.in
	if len(c.forwarded) == 0 {
		in.forward, c.forwarded = c.forwarded, nil
	}
	c.reading = true
	c.mu.Unlock()
	var err error
	for err == nil && (len(in.forward) == 0 || len(in.forward) < frameBytes && in.arrived()) {
		err = c.readFrame()
		if err == nil && len(in.forward) == 0 && !in.arrived() && time.Since(in.lastForward) >= activityInterval {
			in.forward = appendHead(in.forward, 0, frameIgnored, 0, 0)
		}
	}
	in.lastForward = time.Now()
	c.mu.Lock()
	c.reading = false
	if len(c.forwarded) > 0 {
		in.forward = append(c.forwarded, in.forward...)
	}
	c.forwarded, in.forward = in.forward, nil
	if stream, ok := err.(http2.StreamError); ok {
		// Read returns c.err for ever, and gRPC reads again after a StreamError, so it would spin.
		err = http2.ConnectionError(stream.Code)
	}
	if err != nil {
		c.fail(err)
	}
	c.readable.Broadcast()
}

// buffered returns the bytes that can be read without blocking.
func (in *input) buffered() []byte {
	b, _ := in.socket.Peek(in.socket.Buffered())
	return b
}

// arrived reports whether readFrame would not wait for the client.
func (in *input) arrived() bool {
	h, _, whole := peekFrame(in.buffered())
	return whole && (h.Type != http2.FrameHeaders || h.Flags.Has(http2.FlagHeadersEndHeaders))
}

// readFrame reads one frame, the frames of one header block, or a whole direct call. Any error ends the connection.
// A frame that is an error for its stream only is forwarded, and gRPC resets that stream.
func (c *conn) readFrame() error {
	in := &c.in
	if !in.greeted {
		in.greeted = true
		preface, err := in.socket.Peek(len(http2.ClientPreface))
		if err != nil {
			return err
		}
		return in.pass(preface) // gRPC checks it
	}
	head, err := in.socket.Peek(frameHeadBytes)
	if err != nil {
		return err
	}
	h, _, _ := peekFrame(head)
	if h.Length > frameBytes {
		return http2.ErrFrameTooLarge
	}
	raw, err := in.socket.Peek(frameHeadBytes + int(h.Length))
	if err != nil {
		return err
	}
	if h.Type == http2.FrameData { // the framer would copy it
		if !validData(h, raw[frameHeadBytes:]) {
			return http2.ConnectionError(http2.ErrCodeProtocol)
		}
		c.mu.Lock()
		if call := c.calls[h.StreamID]; call != nil {
			call.reset(http2.ErrCodeStreamClosed)
			c.throttle()
		}
		c.mu.Unlock()
		return in.pass(raw)
	}
	frame, err := in.framer.ReadFrame() // raw stays valid: the frame is in the buffer
	if headers, ok := frame.(*http2.HeadersFrame); ok && err == nil {
		return c.readCall(headers)
	}
	if _, ofStream := err.(http2.StreamError); err != nil && !ofStream {
		return err
	}
	if err != nil {
		c.abandon(h.StreamID)
	}
	// A CONTINUATION here follows a malformed HEADERS frame that was forwarded, so gRPC's framer expects it.
	if err != nil || h.Type == http2.FrameContinuation || !c.control(frame) {
		in.forward = append(in.forward, raw...)
	}
	return nil
}

// abandon ends the direct call on a stream that gRPC is about to reset, if there is one.
func (c *conn) abandon(id uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if call := c.calls[id]; call != nil {
		call.end()
	}
}

// validData reports whether a DATA frame belongs to a stream and has room for its padding.
func validData(h http2.FrameHeader, payload []byte) bool {
	return h.StreamID != 0 && (!h.Flags.Has(http2.FlagDataPadded) || len(payload) > 0 && int(payload[0]) < len(payload))
}

// pass forwards the next bytes, which have been peeked at.
func (in *input) pass(peeked []byte) error {
	in.forward = append(in.forward, peeked...)
	_, err := in.socket.Discard(len(peeked))
	return err
}

// control processes a control frame, and reports whether it must be hidden from gRPC.
func (c *conn) control(frame http2.Frame) (spared bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	call := c.calls[frame.Header().StreamID]
	switch f := frame.(type) {
	case *http2.RSTStreamFrame:
		delete(c.streams, f.StreamID)
		if call != nil {
			call.end()
		}
	case *http2.WindowUpdateFrame:
		c.writable.Broadcast()
		if call != nil {
			call.credit += int64(f.Increment)
		} else if f.StreamID == 0 {
			if rest := c.out.credit(int64(f.Increment)); rest > 0 {
				c.in.forward = appendWord(c.in.forward, http2.FrameWindowUpdate, 0, uint32(rest))
			}
			return true
		}
	case *http2.SettingsFrame:
		if !f.IsAck() {
			c.client.apply(f)
			c.writable.Broadcast()
		}
	case *http2.PingFrame:
		if f.IsAck() || c.pings == 0 && !c.out.stalled {
			return false
		}
		c.pings = max(0, c.pings-1)
		c.out.queue(append(appendHead(c.out.buffer(), len(f.Data), http2.FramePing, http2.FlagPingAck, 0), f.Data[:]...))
		c.throttle()
		return true
	}
	return call != nil
}

// ordinary reports whether gRPC has acknowledged all the client's settings, and direct calls can honour them.
func (s *settings) ordinary() bool {
	return s.acknowledged > 0 && s.acknowledged == s.received && !s.smallTable
}

func (s *settings) apply(f *http2.SettingsFrame) {
	s.received++
	for i := range f.NumSettings() {
		switch setting := f.Setting(i); setting.ID {
		case http2.SettingInitialWindowSize:
			s.streamWindow = int64(setting.Val)
		case http2.SettingMaxHeaderListSize:
			s.headerBytes = int64(setting.Val)
		case http2.SettingHeaderTableSize:
			s.smallTable = s.smallTable || setting.Val < tableBytes
		}
	}
}

// readCall reads the rest of a header block, and begins a direct call or forwards the block.
func (c *conn) readCall(first *http2.HeadersFrame) error {
	in, config := &c.in, &c.server.config
	id, ended := first.StreamID, first.StreamEnded()
	if err := in.readFields(first, config.HeaderBytes); err != nil {
		return err
	}
	var direct *call
	credit, skipped := leadingWindowUpdate(in.buffered(), id)
	message, frames, whole := wholeMessage(in.buffered()[skipped:], id)
	if whole && !ended && in.fieldsRoom >= 0 && len(message) <= config.MessageBytes {
		direct = c.newCall(id, in.fields, message)
	}
	if direct == nil && in.malformed() { // gRPC resets the stream, and does not count its id as used
		c.abandon(id)
		in.forwardFields(id, ended)
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if id%2 == 0 || id <= in.lastID {
		// gRPC has not seen the ids of direct calls, but an even id makes it close the connection with the same error.
		c.draining = true
		if call := c.calls[id]; call != nil {
			call.end()
		}
		in.forwardFields(2, ended)
		return nil
	}
	in.lastID = id
	full := len(c.calls)+len(c.streams) >= config.Streams
	if direct != nil && !full && c.running < maxRunning && c.err == nil && !c.draining && c.client.ordinary() {
		direct.credit = credit
		c.begin(direct)
		if in.taken += messageHeadBytes + len(message); in.taken >= config.WindowBytes/8 {
			c.out.queue(appendWord(c.out.buffer(), http2.FrameWindowUpdate, 0, uint32(in.taken)))
			in.taken = 0
			c.throttle()
		}
		_, err := in.socket.Discard(skipped + frames)
		return err
	}
	if full {
		c.out.queue(appendWord(c.out.buffer(), http2.FrameRSTStream, id, uint32(http2.ErrCodeRefusedStream)))
		c.throttle()
		return nil
	}
	c.streams[id] = struct{}{}
	in.forwardFields(id, ended)
	return nil
}

// readFields decodes a header block into in.fields. Like gRPC, it rejects a block that continues in another frame after
// a field that is invalid or over the limit.
func (in *input) readFields(first *http2.HeadersFrame, headerBytes int) error {
	clear(in.fields)
	in.fields, in.fieldsRoom, in.checked = in.fields[:0], headerBytes, 0
	in.decoder.SetEmitEnabled(true)
	fragment, ended := first.HeaderBlockFragment(), first.HeadersEnded()
	for left := 2 * headerBytes; ; {
		if left -= frameHeadBytes + len(fragment); left < 0 {
			return errHeaderBlock
		}
		if _, err := in.decoder.Write(fragment); err != nil {
			return err
		}
		if ended {
			return in.decoder.Close()
		}
		frame, err := in.framer.ReadFrame()
		if err != nil {
			return err
		}
		next := frame.(*http2.ContinuationFrame) // the framer lets nothing else follow
		fragment, ended = next.HeaderBlockFragment(), next.HeadersEnded()
		if in.invalidField() || in.fieldsRoom < 0 && len(fragment) > 0 {
			return errContinued
		}
	}
}

// invalidField reports whether HTTP/2 forbids the name, value or position of a field that has been decoded so far.
func (in *input) invalidField() bool {
	for ; in.checked < len(in.fields); in.checked++ {
		f := in.fields[in.checked]
		valid := validName(f.Name)
		if f.IsPseudo() {
			valid = in.checked == 0 || in.fields[in.checked-1].IsPseudo()
		}
		if !valid || !httpguts.ValidHeaderFieldValue(f.Value) {
			return true
		}
	}
	return false
}

// malformed reports whether gRPC's framer rejects the latest header block with a stream error.
func (in *input) malformed() bool {
	if in.invalidField() {
		return true
	}
	for i, f := range in.fields {
		if !f.IsPseudo() {
			break
		}
		switch f.Name {
		case ":method", ":path", ":scheme", ":authority", ":protocol", ":status":
		default:
			return true
		}
		for _, earlier := range in.fields[:i] {
			if earlier.Name == f.Name || earlier.Name == ":status" || f.Name == ":status" {
				return true
			}
		}
	}
	return false
}

// forwardFields forwards the latest header block for gRPC to validate.
func (in *input) forwardFields(id uint32, endStream bool) {
	for _, f := range in.fields {
		_ = in.encoder.WriteField(f) // writes to a bytes.Buffer
	}
	in.forward = appendBlock(in.forward, id, in.block.Bytes(), endStream)
	in.block.Reset()
}

// messageHeadBytes is the size of a gRPC message prefix: a compression flag and a length.
const messageHeadBytes = 5

// wholeMessage returns a copy of the message at the start of b, and the length of its frames. It succeeds only if they
// are unpadded, hold one uncompressed message and end the stream.
func wholeMessage(b []byte, id uint32) (message []byte, frames int, ok bool) {
	for {
		h, payload, whole := peekFrame(b[frames:])
		if !whole || h.Type != http2.FrameData || h.StreamID != id || h.Length > frameBytes || h.Flags.Has(http2.FlagDataPadded) {
			return nil, 0, false
		}
		message = append(message, payload...)
		frames += frameHeadBytes + len(payload)
		if h.Flags.Has(http2.FlagDataEndStream) {
			break
		}
	}
	if len(message) < messageHeadBytes || message[0] != 0 || int64(binary.BigEndian.Uint32(message[1:])) != int64(len(message)-messageHeadBytes) {
		return nil, 0, false
	}
	return message[messageHeadBytes:], frames, true
}

// leadingWindowUpdate returns the increment and the length of a valid WINDOW_UPDATE frame for the stream, if b begins
// with one. Clients built on gRPC's C core, such as Python's, send one between a request's header and its message.
func leadingWindowUpdate(b []byte, id uint32) (increment int64, length int) {
	h, payload, whole := peekFrame(b)
	if !whole || h.Type != http2.FrameWindowUpdate || h.StreamID != id || len(payload) != 4 {
		return 0, 0
	}
	if increment = int64(binary.BigEndian.Uint32(payload) &^ (1 << 31)); increment == 0 {
		return 0, 0
	}
	return increment, frameHeadBytes + len(payload)
}
