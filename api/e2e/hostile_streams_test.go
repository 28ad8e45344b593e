package e2e

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
)

// wire is a raw HTTP/2 client connection.
type wire struct {
	t    *testing.T
	conn net.Conn
	*http2.Framer
	headers bytes.Buffer
	packer  *hpack.Encoder
}

func newWire(t *testing.T, address string) *wire {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(hangTimeout))
	w := &wire{t: t, conn: conn, Framer: http2.NewFramer(conn, conn)}
	w.AllowIllegalWrites = true
	w.packer = hpack.NewEncoder(&w.headers)
	_, _ = io.WriteString(conn, http2.ClientPreface)
	_ = w.WriteSettings()
	return w
}

// block returns the HPACK-encoded headers of a call.
func (w *wire) block(path string, more ...string) []byte {
	w.headers.Reset()
	fields := append([]string{":method", "POST", ":scheme", "http", ":path", path, ":authority", "x", "content-type", "application/grpc", "te", "trailers"}, more...)
	for i := 0; i+1 < len(fields); i += 2 {
		_ = w.packer.WriteField(hpack.HeaderField{Name: fields[i], Value: fields[i+1]})
	}
	return bytes.Clone(w.headers.Bytes())
}

// ends reads until the server closes the connection or sends GOAWAY.
func (w *wire) ends() bool {
	for {
		f, err := w.ReadFrame()
		if err != nil {
			return !errors.Is(err, os.ErrDeadlineExceeded)
		}
		if f.Header().Type == http2.FrameGoAway {
			return true
		}
	}
}

const healthPath = "/grpc.health.v1.Health/Check"

// Each abuse of HTTP/2 gets a response or a closed connection, while another client continues to be served.
func TestHostileStreams(t *testing.T) {
	// Not parallel: it counts the goroutines of the whole process.
	r := newRig(t, edge.Limits{})
	address, other := r.listen(t)
	healthy := func(when string) {
		t.Helper()
		resp, err := healthv1.NewHealthClient(other).Check(t.Context(), &healthv1.HealthCheckRequest{})
		if err != nil || resp.GetStatus() != healthv1.HealthCheckResponse_SERVING {
			t.Fatalf("%s: %v", when, err)
		}
	}
	healthy("before")
	before := runtime.NumGoroutine()
	t.Run("rapid reset", func(t *testing.T) {
		w := newWire(t, address)
		go func() { _ = w.ends() }()
		for i := range uint32(5000) {
			stream := 2*i + 1
			if w.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: w.block(healthPath), EndHeaders: true}) != nil ||
				w.WriteRSTStream(stream, http2.ErrCodeCancel) != nil {
				break // the server closed the connection
			}
			if i%1000 == 0 {
				healthy("while streams are opened and reset")
			}
		}
		_ = w.conn.Close()
	})
	t.Run("streams that say nothing", func(t *testing.T) {
		w := newWire(t, address)
		refused := make(chan bool, 1)
		go func() {
			for {
				f, err := w.ReadFrame()
				if err != nil {
					refused <- false
					return
				}
				if f.Header().Type == http2.FrameRSTStream || f.Header().Type == http2.FrameGoAway {
					refused <- true
					return
				}
			}
		}()
		for i := range uint32(1500) {
			if w.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1, BlockFragment: w.block(healthPath), EndHeaders: true}) != nil {
				break
			}
		}
		if !<-refused {
			t.Error("1,500 streams on one connection are all taken")
		}
		healthy("beside streams that say nothing")
		_ = w.conn.Close()
	})
	for name, attempt := range map[string]func(w *wire){
		"CONTINUATION without end": func(w *wire) {
			_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: w.block(healthPath), EndHeaders: false})
			piece := bytes.Repeat(w.block("/a", "x-a", strings.Repeat("a", 8000)), 2)
			for range 2000 {
				if w.WriteContinuation(1, false, piece) != nil {
					return
				}
			}
		},
		"a frame larger than allowed": func(w *wire) { _ = w.WriteRawFrame(http2.FrameData, 0, 1, make([]byte, 1<<20)) },
		"PING without end": func(w *wire) {
			for range 20_000 {
				if w.WritePing(false, [8]byte{}) != nil {
					return
				}
			}
		},
		"a preface that is none": func(w *wire) { _, _ = io.WriteString(w.conn, strings.Repeat("GET / HTTP/1.1\r\n\r\n", 100)) },
		"DATA for no stream":     func(w *wire) { _ = w.WriteRawFrame(http2.FrameData, 0, 0, []byte("a")) },
		"a window that overflows": func(w *wire) {
			_ = w.WriteWindowUpdate(0, 1<<31-1)
			_ = w.WriteWindowUpdate(0, 1<<31-1)
			_ = w.WriteRawFrame(http2.FrameWindowUpdate, 0, 0, []byte{0, 0, 0, 0})
			_ = w.WriteRawFrame(http2.FrameData, 0, 0, nil)
		},
		"a header table that is none": func(w *wire) {
			_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, EndHeaders: true})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWire(t, address)
			go attempt(w)
			if !w.ends() {
				t.Error("the connection stays")
			}
			healthy("afterwards")
		})
	}
	t.Run("SETTINGS without end", func(t *testing.T) { // unread acknowledgements cause backpressure
		w := newWire(t, address)
		_ = w.conn.SetDeadline(time.Now().Add(time.Second))
		for range 20_000 {
			if w.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1}) != nil {
				break
			}
		}
		healthy("while settings come")
		_ = w.conn.Close()
	})
	until := time.Now().Add(hangTimeout)
	for runtime.NumGoroutine() > before+50 {
		runtime.Gosched()
		if time.Now().After(until) {
			t.Fatalf("%d goroutines, and %d before", runtime.NumGoroutine(), before)
		}
	}
}

// Malformed and oversized gRPC calls are rejected.
func TestHostileCalls(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	address, conn := r.listen(t)
	health := healthv1.NewHealthClient(conn)
	code := func(err error) codes.Code { return status.Code(err) }
	large := metadata.AppendToOutgoingContext(t.Context(), "x-a", strings.Repeat("a", 64<<10))
	if _, err := health.Check(large, &healthv1.HealthCheckRequest{}); code(err) != codes.Internal && code(err) != codes.ResourceExhausted && code(err) != codes.Unavailable {
		t.Errorf("metadata of 64 KiB: %v", err)
	}
	huge := &healthv1.HealthCheckRequest{Service: strings.Repeat("a", 5<<20)}
	if _, err := health.Check(t.Context(), huge); code(err) != codes.ResourceExhausted {
		t.Errorf("a message of 5 MiB: %v", err)
	}
	if err := conn.Invoke(t.Context(), "/vertebra.v1.Nothing/AtAll", &healthv1.HealthCheckRequest{}, &healthv1.HealthCheckResponse{}); code(err) != codes.Unimplemented {
		t.Errorf("a method that is not there: %v", err)
	}
	packed := &healthv1.HealthCheckRequest{Service: strings.Repeat("a", 1<<20)} // compresses to 1 KB; the real binary also links gzip
	if _, err := health.Check(t.Context(), packed, grpc.UseCompressor(gzip.Name)); code(err) != codes.Unimplemented {
		t.Errorf("packed by gzip: %v", err)
	}
	for name, test := range map[string]struct {
		encoding string
		frame    []byte
		want     codes.Code
	}{
		"packed by nothing known":     {"brotli-of-my-own", []byte{1, 0, 0, 0, 1, 0}, codes.Unimplemented},
		"packed, it does not say how": {"", []byte{1, 0, 0, 0, 1, 0}, codes.Internal},
		"a length of 4 GiB":           {"", []byte{0, 0xff, 0xff, 0xff, 0xff}, codes.ResourceExhausted},
		"no message of the type":      {"", append([]byte{0, 0, 0, 0, 4}, 0xff, 0xff, 0xff, 0xff), codes.Internal},
	} {
		w := newWire(t, address)
		fields := []string{}
		if test.encoding != "" {
			fields = append(fields, "grpc-encoding", test.encoding)
		}
		_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: w.block(healthPath, fields...), EndHeaders: true})
		_ = w.WriteData(1, true, test.frame)
		if got := w.grpcStatus(); got != test.want {
			t.Errorf("%s: %v", name, got)
		}
		_ = w.conn.Close()
	}
	if _, err := health.Check(t.Context(), &healthv1.HealthCheckRequest{}); err != nil {
		t.Error("afterwards:", err)
	}
}

// Health watches are unauthenticated, so each connection has a limit on them. Ending a watch frees its slot.
func TestWatchesAreBounded(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	address, other := r.listen(t)
	const most = 100
	w := newWire(t, address)
	watch := func(stream uint32) (reported bool) { // reports whether the watch was accepted
		_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: w.block("/grpc.health.v1.Health/Watch"), EndHeaders: true})
		_ = w.WriteData(stream, true, []byte{0, 0, 0, 0, 0})
		for {
			f, err := w.ReadFrame()
			if err != nil {
				t.Fatal(err)
			}
			if h := f.Header(); h.StreamID == stream && (h.Type == http2.FrameData || h.Flags.Has(http2.FlagHeadersEndStream)) {
				return h.Type == http2.FrameData
			}
		}
	}
	for i := range uint32(most) {
		if !watch(2*i + 1) {
			t.Fatalf("%d are too many", i+1)
		}
	}
	if watch(2*most + 1) {
		t.Errorf("%d are not too many", most+1)
	}
	stream, err := healthv1.NewHealthClient(other).Watch(t.Context(), &healthv1.HealthCheckRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		t.Errorf("over another connection: %v", err)
	}
	_ = w.WriteRSTStream(1, http2.ErrCodeCancel)
	next := uint32(2*most + 3)
	for until := time.Now().Add(hangTimeout); !watch(next); next += 2 { // a watch ends asynchronously
		if time.Now().After(until) {
			t.Fatal("who went has left no room")
		}
	}
}

// An incomplete message times out in unary calls and in unauthenticated streams, even for a known client.
func TestHalfAMessage(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{RequestTime: time.Millisecond})
	r.tokens[access.TokenID("known1")] = access.Caller{Mode: access.Application, Application: "known"}
	address, connection := r.listen(t)
	_, err := vertebrav1.NewDemographicsClient(connection).ReadPatient(requestContext(t, "authorization", "Bearer known1"), &vertebrav1.ReadPatientRequest{NhsNumber: "9000000009"})
	if status.Code(err) != codes.NotFound {
		t.Fatal(err)
	}
	const reflection = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
	for _, c := range [][2]string{{healthPath, "Bearer known1"}, {reflection, "Bearer known1"}, {healthPath, ""}, {reflection, ""}} {
		w := newWire(t, address)
		_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: w.block(c[0], "authorization", c[1]), EndHeaders: true})
		_ = w.WriteData(1, false, []byte{0, 0, 0, 0, 9, 1})
		if got := w.grpcStatus(); got != codes.Canceled {
			t.Errorf("%q: %v", c, got)
		}
	}
}

// An authenticated locator stream may pause between messages, but not within one.
func TestHalfAMessageInALocatorStream(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{RequestTime: time.Millisecond})
	address, connection := r.listen(t)
	silent, err := vertebrav1.NewLocatorClient(connection).Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ask := func() {
		t.Helper()
		if err := silent.Send(&vertebrav1.StreamRequest{Id: 7}); err != nil {
			t.Fatal(err)
		}
		if resp, err := silent.Recv(); err != nil || resp.GetId() != 7 {
			t.Fatal(resp, err)
		}
	}
	ask()
	w := newWire(t, address)
	_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: w.block(vertebrav1.Locator_Stream_FullMethodName), EndHeaders: true})
	_ = w.WriteData(1, false, []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 9, 1}) // an empty batch, and half of another
	if got := w.grpcStatus(); got != codes.ResourceExhausted {
		t.Error("half a message:", got)
	}
	ask() // this stream was idle in between
}

// grpcStatus reads frames until it receives a call's status.
func (w *wire) grpcStatus() codes.Code {
	w.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	for {
		f, err := w.ReadFrame()
		if err != nil {
			return codes.Unavailable
		}
		if h, ok := f.(*http2.MetaHeadersFrame); ok {
			for _, field := range h.Fields {
				if field.Name == "grpc-status" {
					n, _ := strconv.Atoi(field.Value)
					return codes.Code(n)
				}
			}
		}
	}
}

// listen serves the edge over gRPC at a real port, and connects to it.
func (r *rig) listen(t testing.TB) (address string, connection *grpc.ClientConn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := r.edge.GRPCServer(nil, nil)
	go func() { _ = server.Serve(r.edge.Listener(listener)) }()
	t.Cleanup(server.Stop)
	connection, err = grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = connection.Close() })
	return listener.Addr().String(), connection
}
