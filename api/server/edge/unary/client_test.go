package unary

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// rig is a server in a synctest bubble. Each request is a string that selects the method's behaviour.
type rig struct {
	t        *testing.T
	listener *bufconn.Listener
	server   interface {
		grpc.ServiceRegistrar
		Serve(net.Listener) error
		Stop()
		GracefulStop()
	}
	release chan struct{} // unblocks waiting methods
	// The numbers of direct calls, blocked methods and unfreed response buffers.
	direct, waiting, unfreed atomic.Int64
}

const (
	testStreams     = 200
	testHeaderBytes = 32 << 10
)

func newRig(t *testing.T) *rig { return startRig(t, false) }

// startRig starts this package's server or, as a model, gRPC's with the same settings.
func startRig(t *testing.T, model bool) *rig {
	r := &rig{t: t, listener: bufconn.Listen(64 << 10), release: make(chan struct{})}
	config := Config{
		Codec: r, MessageBytes: 20_000, HeaderBytes: testHeaderBytes, Streams: testStreams, WindowBytes: 1 << 16,
		Interceptor: func(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			if *request.(*string) == "intercept" {
				return nil, status.Error(codes.PermissionDenied, info.FullMethod)
			}
			return next(ctx, request)
		},
		Context: func(ctx context.Context, _ metadata.MD) context.Context { r.direct.Add(1); return ctx },
	}
	options := []grpc.ServerOption{
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: 20 * time.Second}),
	}
	if model {
		r.server = grpc.NewServer(append(config.options(), options...)...)
	} else {
		r.server = NewServer(config, options...)
	}
	r.server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "test", HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{{MethodName: "Unary", Handler: r.unary}},
		Streams: []grpc.StreamDesc{{StreamName: "Stream", Handler: r.stream, ServerStreams: true, ClientStreams: true}},
	}, r)
	go func() { _ = r.server.Serve(r.listener) }()
	t.Cleanup(func() {
		r.server.Stop()
		pass(2 * time.Second) // gRPC's writer lingers for a second
		if n := r.waiting.Load(); n != 0 {
			t.Errorf("%d methods outlive the server", n)
		}
	})
	return r
}

// pass pauses only in simulated time: synctest.Wait panics outside a bubble.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (r *rig) unary(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
	request := new(string)
	if err := decode(request); err != nil {
		return nil, err
	}
	return intercept(ctx, request, &grpc.UnaryServerInfo{FullMethod: "/test/Unary"}, func(ctx context.Context, _ any) (any, error) {
		return r.answer(ctx, *request)
	})
}

func (r *rig) stream(_ any, s grpc.ServerStream) error {
	var request string
	if err := s.RecvMsg(&request); err != nil {
		return err
	}
	reply, err := r.answer(s.Context(), request)
	if err != nil {
		return err
	}
	return s.SendMsg(reply)
}

// filler returns a pattern in which misplaced bytes are detectable.
func filler(size int) string { return strings.Repeat("abcdefghijklmnopqrstuvw", size/23+1)[:size] }

func (r *rig) answer(ctx context.Context, request string) (string, error) {
	verb, argument, _ := strings.Cut(request, " ")
	size, _ := strconv.Atoi(argument)
	switch verb {
	case "size":
		return filler(min(max(size, 0), 8<<20)), nil
	case "context":
		md, _ := metadata.FromIncomingContext(ctx)
		method, _ := grpc.Method(ctx)
		from, _ := peer.FromContext(ctx)
		var left time.Duration
		if deadline, ok := ctx.Deadline(); ok {
			left = time.Until(deadline)
		}
		return fmt.Sprintf("%q %s %s %s", map[string][]string(md), method, from.Addr, left), nil
	case "early":
		_ = grpc.SendHeader(ctx, metadata.Pairs("early", "yes"))
		if grpc.SetHeader(ctx, metadata.Pairs("late", "yes")) == nil {
			return "", errors.New("a header was set after it was sent")
		}
		fallthrough
	case "wait":
		r.waiting.Add(1)
		defer r.waiting.Add(-1)
		select {
		case <-r.release:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	case "deaf":
		<-r.release
	case "metadata", "metadata-fail":
		md := metadata.Pairs("twice", "1", "twice", "2", "raw-bin", "\x00\xff", "grpc-status", "7", "long", filler(min(max(size, 0), 1<<16)))
		_ = grpc.SetHeader(ctx, md)
		_ = grpc.SetTrailer(ctx, md)
		if verb == "metadata-fail" {
			return "", status.Error(codes.NotFound, "")
		}
	case "fail":
		return "", status.Error(codes.Aborted, argument)
	case "details":
		_ = grpc.SetTrailer(ctx, metadata.Pairs(detailsHeader, "replaced"))
		s, _ := status.New(codes.InvalidArgument, "see details").WithDetails(wrapperspb.String(argument))
		return "", s.Err()
	case "plain-error":
		return "", errors.New("no status")
	case "context-error":
		return "", fmt.Errorf("wrapped: %w", context.DeadlineExceeded)
	}
	return request, nil
}

// Marshal implements encoding.CodecV2. A message has several buffers, of which one is empty.
func (r *rig) Marshal(v any) (mem.BufferSlice, error) {
	b := []byte(v.(string))
	if v == "unencodable" {
		return nil, errors.New("unencodable")
	}
	if mem.IsBelowBufferPoolingThreshold(len(b) / 2) {
		return mem.BufferSlice{mem.SliceBuffer(b)}, nil
	}
	r.unfreed.Add(1)
	rest := b[len(b)/2:]
	return mem.BufferSlice{mem.SliceBuffer(b[:len(b)/2]), mem.SliceBuffer(nil), mem.NewBuffer(&rest, r)}, nil
}

func (r *rig) Unmarshal(data mem.BufferSlice, v any) error {
	if *v.(*string) = string(data.Materialize()); *v.(*string) == "undecodable" {
		return errors.New("undecodable")
	}
	return nil
}

func (r *rig) Name() string    { return "text" }
func (r *rig) Get(int) *[]byte { return nil }
func (r *rig) Put(*[]byte)     { r.unfreed.Add(-1) }

// client speaks HTTP/2 frame by frame, and fails the test when the server breaks its rules.
type client struct {
	t       *testing.T
	conn    net.Conn
	frames  *http2.Framer // writes to unsent
	unsent  bytes.Buffer
	encoder *hpack.Encoder
	block   bytes.Buffer
	nextID  uint32
	// If reusesIDs is set, a response may follow a reset. gRPC accepts an id again after it rejected its HEADERS frame.
	reusesIDs bool
	// paused holds the reader back while it is not empty.
	paused chan chan struct{}

	mu           sync.Mutex
	window       int64 // connection window for responses
	streamWindow int64
	credit       int64 // connection window for requests
	results      map[uint32]*response
	pings, pongs int
	lastPing     [8]byte
	goAways      []string
	closed       bool
}

// response holds the frames received on a stream.
type response struct {
	blocks []string
	data   []byte
	reset  string
	ended  bool
	credit int64
}

func (a response) String() string { return fmt.Sprintf("%q %q %s", a.blocks, a.data, a.reset) }

// is reports whether the call succeeded with that message.
func (a response) is(message string) bool {
	return a.ended && bytes.Equal(a.data, framed(message)) && strings.Contains(a.blocks[len(a.blocks)-1], "grpc-status=0")
}

func framed(message string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
}

// open connects without sending anything.
func (r *rig) open() *client {
	conn, err := r.listener.Dial()
	if err != nil {
		r.t.Fatal(err)
	}
	c := &client{
		t: r.t, conn: conn, nextID: 1, paused: make(chan chan struct{}, 1), results: map[uint32]*response{},
		window: firstWindow, streamWindow: firstWindow, credit: firstWindow,
	}
	c.frames, c.encoder = http2.NewFramer(&c.unsent, nil), hpack.NewEncoder(&c.block)
	c.frames.AllowIllegalWrites = true
	r.t.Cleanup(func() { _ = conn.Close() })
	go c.read()
	return c
}

func (r *rig) dial(settings ...http2.Setting) *client {
	c := r.open()
	c.unsent.WriteString(http2.ClientPreface)
	c.settings(settings...)
	return c
}

func (c *client) settings(settings ...http2.Setting) {
	c.mu.Lock()
	for _, s := range settings {
		if s.ID == http2.SettingInitialWindowSize {
			c.streamWindow = int64(s.Val)
		}
	}
	c.mu.Unlock()
	_ = c.frames.WriteSettings(settings...)
	c.send()
}

// send writes the pending frames together, and waits until the server is idle.
func (c *client) send() {
	frames := bytes.Clone(c.unsent.Bytes())
	c.unsent.Reset()
	go func() { _, _ = c.conn.Write(frames) }()
	synctest.Wait()
}

// requestOf is an ordinary header block, with more fields as pairs.
func requestOf(path string, more ...string) []string {
	return append([]string{":method", "POST", ":scheme", "http", ":path", path, ":authority", "node", "content-type", "application/grpc", "te", "trailers"}, more...)
}

func (c *client) headers(pairs []string) uint32 {
	id := c.nextID
	c.nextID += 2
	c.block.Reset()
	for pair := range slices.Chunk(pairs, 2) {
		_ = c.encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]})
	}
	block := c.block.Bytes()
	n := min(len(block), frameBytes)
	_ = c.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block[:n], EndHeaders: n == len(block)})
	for block = block[n:]; len(block) > 0; block = block[n:] {
		n = min(len(block), frameBytes)
		_ = c.frames.WriteContinuation(id, n == len(block), block[:n])
	}
	return id
}

func (c *client) data(id uint32, data []byte) {
	c.mu.Lock()
	c.credit -= int64(len(data))
	c.mu.Unlock()
	for ; len(data) > frameBytes; data = data[frameBytes:] {
		_ = c.frames.WriteData(id, false, data[:frameBytes])
	}
	_ = c.frames.WriteData(id, true, data)
}

// begin adds a call to the frames that are to be sent.
func (c *client) begin(path, message string, more ...string) uint32 {
	id := c.headers(requestOf(path, more...))
	c.data(id, framed(message))
	return id
}

func (c *client) call(message string, more ...string) uint32 {
	id := c.begin("/test/Unary", message, more...)
	c.send()
	return id
}

// grant adds an update of a window; stream 0 is the connection.
func (c *client) grant(id uint32, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id == 0 {
		c.window += int64(bytes)
	} else {
		c.stream(id).credit += int64(bytes)
	}
	_ = c.frames.WriteWindowUpdate(id, uint32(bytes))
}

func (c *client) stream(id uint32) *response {
	if c.results[id] == nil {
		c.results[id] = &response{}
	}
	return c.results[id]
}

func (c *client) answer(id uint32) response {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *c.stream(id)
}

func (c *client) want(id uint32, message string) {
	c.t.Helper()
	if a := c.answer(id); !a.is(message) {
		c.t.Fatalf("stream %d: got %.300s, want %.100q", id, a, message)
	}
}

// pause stops reading after the next frame.
func (c *client) pause() (resume func()) {
	gate := make(chan struct{})
	c.paused <- gate
	resume = sync.OnceFunc(func() { close(gate); synctest.Wait() })
	c.t.Cleanup(resume)
	return resume
}

func (c *client) read() {
	frames := http2.NewFramer(nil, c.conn)
	frames.ReadMetaHeaders = hpack.NewDecoder(tableBytes, nil)
	frames.SetMaxReadFrameSize(frameBytes)
	for {
		select {
		case gate := <-c.paused:
			<-gate
		default:
		}
		frame, err := frames.ReadFrame()
		c.mu.Lock()
		c.closed = err != nil
		if err == nil {
			c.note(frame)
		} else if err != io.EOF && err != io.ErrUnexpectedEOF && err != io.ErrClosedPipe {
			c.t.Errorf("the server's frames: %v", err)
		}
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (c *client) note(frame http2.Frame) {
	a := c.stream(frame.Header().StreamID)
	switch f := frame.(type) {
	case *http2.MetaHeadersFrame:
		if c.reusesIDs && a.reset != "" {
			*a = response{}
		}
		if a.ended {
			c.t.Errorf("headers after the end of stream %d", f.StreamID)
		}
		var fields []string
		for _, field := range f.Fields {
			if field.Name != "grpc-message" || field.Value != "" {
				fields = append(fields, field.Name+"="+field.Value)
			}
		}
		name := func(field string) string { return field[:strings.Index(field, "=")] }
		slices.SortStableFunc(fields, func(a, b string) int { return strings.Compare(name(a), name(b)) })
		a.blocks, a.ended = append(a.blocks, strings.Join(fields, " ")), f.StreamEnded()
	case *http2.DataFrame:
		a.data = append(a.data, f.Data()...)
		c.window, a.credit = c.window-int64(f.Length), a.credit-int64(f.Length)
		if a.ended || len(a.blocks) != 1 || c.window < 0 || c.streamWindow+a.credit < 0 {
			c.t.Errorf("data on stream %d: ended %v, %d header blocks, windows %d and %d", f.StreamID, a.ended, len(a.blocks), c.window, c.streamWindow+a.credit)
		}
	case *http2.RSTStreamFrame:
		if !a.ended {
			a.reset, a.ended = f.ErrCode.String(), true
		}
	case *http2.WindowUpdateFrame:
		if f.StreamID == 0 {
			c.credit += int64(f.Increment)
		}
	case *http2.PingFrame:
		if f.IsAck() {
			c.pongs++
		} else {
			c.pings, c.lastPing = c.pings+1, f.Data
		}
	case *http2.GoAwayFrame:
		c.goAways = append(c.goAways, fmt.Sprint(f.ErrCode, " ", f.LastStreamID))
	}
}
