package unary

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

func bubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// compare runs a script against both servers, checks that they agree, and returns the number of direct calls.
func compare(t *testing.T, script func(*client)) int64 {
	t.Helper()
	var outcomes [2]string
	var direct int64
	for i, model := range []bool{true, false} {
		r := startRig(t, model)
		c := r.dial()
		c.call("first", "x-table", "filled by a direct call")
		script(c)
		c.send()
		c.begin("/test/Stream", "context", "x-table", "filled by a direct call")
		c.send()
		pass(2 * time.Second)
		for id := uint32(1); id < c.nextID; id += 2 {
			got := c.answer(id)
			if c.closed && len(c.goAways) == 0 {
				got.reset = "" // a server that drops the connection may or may not send a queued reset first
			}
			outcomes[i] += fmt.Sprintln(id, got)
		}
		outcomes[i] += fmt.Sprintln(c.goAways, c.closed, c.pongs)
		direct = r.direct.Load() - 1
	}
	if outcomes[0] != outcomes[1] {
		t.Errorf("gRPC:\n%.2000s\nthis package:\n%.2000s", outcomes[0], outcomes[1])
	}
	return direct
}

// Responses match those of a plain gRPC server, and ordinary calls take the direct path.
func TestSameAsGRPC(t *testing.T) {
	call := func(message string, more ...string) func(*client) {
		return func(c *client) { c.call(message, more...) }
	}
	fields := func(change func([]string) []string) func(*client) {
		return func(c *client) { c.data(c.headers(change(requestOf("/test/Unary"))), framed("context")) }
	}
	set := func(i int, value string) func(*client) {
		return fields(func(f []string) []string { f[i] = value; return f })
	}
	body := func(data []byte) func(*client) {
		return func(c *client) { c.data(c.headers(requestOf("/test/Unary")), data) }
	}
	waiting := func(then func(c *client, id uint32)) func(*client) {
		return func(c *client) { then(c, c.call("wait")) }
	}
	with := func(id http2.SettingID, value uint32, script func(*client)) func(*client) {
		return func(c *client) { c.settings(http2.Setting{ID: id, Val: value}); script(c) }
	}
	for _, test := range []struct {
		name   string
		direct int64
		script func(*client)
	}{
		{"empty message", 1, call("")},
		{"largest message", 1, call(filler(20_000))},
		{"too large a message", 0, call(filler(20_001))},
		{"metadata in", 1, call("context", "a", "1", "b", "", "a", "2", "user-agent", "x", "grpc-accept-encoding", "gzip", "p-bin", "AP8=", "q-bin", "AP8")},
		{"metadata out", 1, call("metadata 127")},
		{"metadata out in several frames", 1, call("metadata 40000")},
		{"metadata with an error", 1, call("metadata-fail")},
		{"more metadata than the client takes", 1, with(http2.SettingMaxHeaderListSize, 1000, call("metadata 1000"))},
		{"header before the answer", 1, call("early")},
		{"status", 1, call("fail 100% \t\nwrong ☺ \xff")},
		{"details", 1, call("details why")},
		{"error without status", 1, call("plain-error")},
		{"error of a context", 1, call("context-error")},
		{"interceptor", 1, call("intercept")},
		{"undecodable", 1, call("undecodable")},
		{"unencodable", 1, call("unencodable")},
		{"deadline", 1, call("context", "grpc-timeout", "1500m")},
		{"longest deadline", 0, call("size 1", "grpc-timeout", "99999999H")},
		{"deadline that has passed", 0, call("context", "grpc-timeout", "0S")},
		{"malformed deadline", 0, call("context", "grpc-timeout", "1x")},
		{"subtype", 1, set(9, "application/grpc+proto")},
		{"other subtype", 0, set(9, "application/grpc+json")},
		{"no gRPC", 0, set(9, "text/plain")},
		{"GET", 0, set(1, "GET")},
		{"unknown method", 0, set(5, "/test/Other")},
		{"path twice", 0, set(2, ":path")},
		{"no authority", 0, fields(func(f []string) []string { return slices.Delete(f, 6, 8) })},
		{"pseudo-header last", 0, call("context", ":path", "/test/Unary")},
		{"host", 0, call("context", "host", "other")},
		{"connection", 0, call("context", "connection", "close")},
		{"upper case", 0, call("context", "Name", "x")},
		{"line break", 0, call("context", "name", "x\ny")},
		{"malformed binary", 0, call("context", "p-bin", "*")},
		{"identity", 1, call("context", "grpc-encoding", "identity")},
		{"unknown encoding", 0, call("context", "grpc-encoding", "rot13")},
		{"header in several frames", 1, call("context", "long", strings.Repeat("~", 20_000))},
		{"too large a header", 0, call("context", "a", filler(20_000), "b", filler(15_000))},
		{"too large a header from the table", 0, call("context", slices.Repeat([]string{"a", filler(3000)}, 100)...)},
		{"far too large a header", 0, call("context", "a", filler(100_000))},
		{"no message", 0, body(nil)},
		{"half a message", 0, body(framed("half")[:7])},
		{"two messages", 0, body(append(framed("a"), framed("b")...))},
		{"compressed", 0, body([]byte{1, 0, 0, 0, 1, 'a'})},
		{"end in a frame of its own", 1, func(c *client) {
			id := c.headers(requestOf("/test/Unary"))
			_ = c.frames.WriteData(id, false, framed("a"))
			c.data(id, nil)
		}},
		{"window update before the message", 1, with(http2.SettingInitialWindowSize, 3, func(c *client) {
			id := c.headers(requestOf("/test/Unary"))
			c.grant(id, 5)
			c.data(id, framed("abc"))
		})},
		{"padding", 0, func(c *client) {
			_ = c.frames.WriteDataPadded(c.headers(requestOf("/test/Unary")), true, framed("a"), []byte{0, 0})
		}},
		{"message after a pause, and a call between", 1, func(c *client) {
			id := c.headers(requestOf("/test/Unary"))
			c.send()
			c.call("")
			c.data(id, framed("late"))
			c.begin("/test/Stream", "")
			c.send()
		}},
		{"small header table", 0, with(http2.SettingHeaderTableSize, 0, call("a"))},
		{"no window", 1, with(http2.SettingInitialWindowSize, 3, call("abc"))},
		{"data after the end", 1, waiting(func(c *client, id uint32) { c.data(id, []byte("more")) })},
		{"update of nothing", 1, waiting(func(c *client, id uint32) { c.grant(id, 0) })},
		{"id used again", 0, func(c *client) { c.nextID = 1; c.call("a"); c.nextID = 3 }},
		{"unknown frame", 0, func(c *client) { _ = c.frames.WriteRawFrame(0x77, 0, 1, []byte("x")) }},
		{"too large a frame", 0, func(c *client) { _ = c.frames.WriteRawFrame(0x77, 0, 0, make([]byte, frameBytes+1)) }},
		{"continuation of nothing", 0, func(c *client) { _ = c.frames.WriteContinuation(1, true, nil) }},
		{"undecodable header", 0, func(c *client) {
			_ = c.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 3, BlockFragment: []byte{0xff, 0x70}, EndHeaders: true})
		}},
	} {
		bubble(t, test.name, func(t *testing.T) {
			if direct := compare(t, test.script); direct != test.direct {
				t.Errorf("%d direct calls, want %d", direct, test.direct)
			}
		})
	}
}

func TestNoCallBeforeTheHandshake(t *testing.T) {
	for name, preface := range map[string]string{"no settings": http2.ClientPreface, "wrong preface": strings.ToLower(http2.ClientPreface)} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			c := r.open()
			c.unsent.WriteString(preface)
			c.call("a")
			if r.direct.Load() != 0 || !c.closed {
				t.Errorf("%d calls, closed %v", r.direct.Load(), c.closed)
			}
		})
	}
}

// Neither a blocked method nor an unread response delays other calls.
func TestNoCallHoldsUpAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.dial()
		c.grant(0, 1<<20)
		waits, untaken := c.begin("/test/Unary", "wait"), c.begin("/test/Unary", "size 100000")
		quick, stream := c.begin("/test/Unary", "quick"), c.begin("/test/Stream", "stream")
		c.send()
		c.want(quick, "quick")
		c.want(stream, "stream")
		if r.direct.Load() != 3 || c.answer(waits).ended || r.unfreed.Load() != 1 {
			t.Fatalf("%d direct calls, %d answers held, %s", r.direct.Load(), r.unfreed.Load(), c.answer(waits))
		}
		close(r.release)
		c.settings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
		c.want(waits, "wait")
		c.want(untaken, filler(100_000))
	})
}

// However a call ends, its context is cancelled and its response is freed.
func TestEndOfACall(t *testing.T) {
	for name, end := range map[string]func(*rig, *client, []uint32){
		"cancelled": func(_ *rig, c *client, ids []uint32) {
			for _, id := range ids {
				_ = c.frames.WriteRSTStream(id, http2.ErrCodeCancel)
			}
			c.send()
		},
		"deadline": func(_ *rig, c *client, ids []uint32) {
			pass(time.Second)
			if a := c.answer(ids[1]); a.reset != "CANCEL" {
				c.t.Errorf("reset %q", a.reset)
			}
		},
		"client gone": func(_ *rig, c *client, _ []uint32) { _ = c.conn.Close() },
		"stop":        func(r *rig, _ *client, _ []uint32) { r.server.Stop() },
	} {
		bubble(t, name, func(t *testing.T) {
			r := newRig(t)
			c := r.dial()
			ids := []uint32{c.call("wait", "grpc-timeout", "1S"), c.call("size 100000", "grpc-timeout", "1S")}
			for _, want := range []int64{1, 0} {
				if r.direct.Load() != 2 || r.waiting.Load() != want || r.unfreed.Load() != want {
					t.Fatalf("%d direct, %d waiting, %d held; want %d", r.direct.Load(), r.waiting.Load(), r.unfreed.Load(), want)
				}
				end(r, c, ids)
				synctest.Wait()
			}
		})
	}
}

// Direct calls and streams respect flow control while a client grants window at random and cancels some calls. The
// client checks every frame.
func TestWindows(t *testing.T) {
	for seed := range uint64(20) {
		bubble(t, fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			r := newRig(t)
			c := r.dial(http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(1 << (8 + random.IntN(12)))})
			sizes, open := map[uint32]int{}, []uint32(nil)
			for step := 0; step < 60 || len(open) > 0; step++ {
				if step > 5000 {
					t.Fatalf("streams %v do not end", open)
				}
				if step < 60 {
					size := max(0, 1<<random.IntN(18)-random.IntN(7))
					id := c.begin([]string{"/test/Unary", "/test/Stream"}[random.IntN(2)], fmt.Sprint("size ", size))
					sizes[id], open = size, append(open, id)
				}
				if used := int(firstWindow - c.window); used > firstWindow/2 && random.IntN(2) == 0 {
					c.grant(0, 1+random.IntN(used))
				}
				i := random.IntN(len(open))
				if random.IntN(100) == 0 {
					_ = c.frames.WriteRSTStream(open[i], http2.ErrCodeCancel)
					open = slices.Delete(open, i, i+1)
				} else {
					c.grant(open[i], 1+random.IntN(50_000))
				}
				c.send()
				open = slices.DeleteFunc(open, func(id uint32) bool {
					if c.answer(id).ended {
						c.want(id, filler(sizes[id]))
					}
					return c.answer(id).ended
				})
			}
			if r.direct.Load() == 0 {
				t.Error("no call was direct")
			}
		})
	}
}

// A window update is still read after gRPC has stalled on borrowed window and stopped reading.
func TestStall(t *testing.T) {
	stalled := func(t *testing.T) (*client, uint32) {
		c := newRig(t).dial()
		c.want(c.call("size 60000"), filler(60_000))
		id := c.begin("/test/Stream", "size 60000")
		c.send()
		for range 10_100 { // gRPC queues 10,000 acknowledgements
			_ = c.frames.WriteSettings()
		}
		c.send()
		return c, id
	}
	bubble(t, "update", func(t *testing.T) {
		c, id := stalled(t)
		_ = c.frames.WritePing(false, [8]byte{})
		c.send()
		if c.window != 0 || c.pongs != 1 {
			t.Fatalf("window %d, %d pongs", c.window, c.pongs)
		}
		c.grant(0, firstWindow)
		c.send()
		c.want(id, filler(60_000))
	})
	bubble(t, "none once the loan is repaid", func(t *testing.T) {
		c := newRig(t).dial(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
		c.grant(0, len(c.answer(c.call("size 60000")).data))
		c.begin("/test/Stream", "size 100000")
		c.send()
		id := c.begin("/test/Stream", "fail needs no window")
		c.send()
		if c.window != 0 || !c.answer(id).ended {
			t.Errorf("window %d, %s", c.window, c.answer(id))
		}
	})
	bubble(t, "endless frames", func(t *testing.T) {
		c, _ := stalled(t)
		for range 100 {
			_ = c.frames.WriteRawFrame(0x77, 0, 0, make([]byte, frameBytes))
		}
		c.send()
		pass(2 * time.Second)
		if !c.closed {
			t.Error("the connection is kept")
		}
	})
}

// Blocked calls do not exhaust the receive window.
func TestReceiveWindowIsReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRig(t).dial()
		for range 100 {
			c.call("wait " + filler(5000))
			if c.credit < 1<<15 || c.credit > 1<<16 {
				t.Fatalf("the window is %d", c.credit)
			}
		}
	})
}

// If a client does not read, responses are not copied to the queue, and the server eventually stops reading.
func TestClientThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c := r.dial(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
		c.grant(0, 1<<30)
		resume := c.pause()
		first, second := c.call("size 4000000"), c.call("size 4000000")
		if r.unfreed.Load() != 2 {
			t.Fatalf("%d answers are held", r.unfreed.Load())
		}
		for range testStreams + 30_000 {
			c.headers(requestOf("/test/Stream"))
		}
		c.send()
		for conn := range r.server.(*Server).conns {
			if n := conn.out.length(); n > 200<<10 {
				t.Errorf("%d bytes are queued", n)
			}
		}
		resume()
		c.want(first, filler(4_000_000))
		c.want(second, filler(4_000_000))
	})
}

func TestLimitOfStreams(t *testing.T) {
	bubble(t, "counts both kinds", func(t *testing.T) {
		r := newRig(t)
		c := r.dial()
		for range 2 { // ended calls no longer count
			for i := range testStreams {
				c.begin([]string{"/test/Unary", "/test/Stream"}[i%2], "wait")
			}
			over := []uint32{c.begin("/test/Stream", "a"), c.call("a")}
			if r.waiting.Load() != testStreams || c.answer(over[0]).reset != "REFUSED_STREAM" || c.answer(over[1]).reset != "REFUSED_STREAM" {
				t.Fatalf("%d waiting, then %s and %s", r.waiting.Load(), c.answer(over[0]), c.answer(over[1]))
			}
			for range testStreams {
				r.release <- struct{}{}
			}
			synctest.Wait()
		}
	})
	bubble(t, "cancelled calls count until they return", func(t *testing.T) {
		r := newRig(t)
		defer close(r.release)
		c := r.dial()
		for range 2 * maxRunning {
			_ = c.frames.WriteRSTStream(c.call("deaf"), http2.ErrCodeCancel)
		}
		if r.direct.Load() != maxRunning {
			t.Errorf("%d direct calls", r.direct.Load())
		}
	})
}

func TestKeepalive(t *testing.T) {
	ping := func(c *client) {
		_ = c.frames.WritePing(false, [8]byte{})
		c.send()
	}
	bubble(t, "a ping for each answer", func(t *testing.T) {
		c := newRig(t).dial()
		for range 20 {
			c.call("a")
			ping(c)
		}
		if c.pongs != 20 || len(c.goAways) > 0 {
			t.Fatalf("%d pongs, %v", c.pongs, c.goAways)
		}
		for range 10 {
			ping(c)
		}
		if !slices.Equal(c.goAways, []string{"ENHANCE_YOUR_CALM 39"}) {
			t.Errorf("after a flood: %v", c.goAways)
		}
	})
	bubble(t, "only a silent client is pinged and dropped", func(t *testing.T) {
		c := newRig(t).dial()
		for range 20 {
			pass(10 * time.Second)
			c.want(c.call("a"), "a")
		}
		if c.pings != 0 {
			t.Errorf("%d pings", c.pings)
		}
		c.call("wait")
		pass(81 * time.Second)
		if c.pings != 1 || !c.closed {
			t.Errorf("%d pings, closed %v", c.pings, c.closed)
		}
	})
}

func TestGracefulStop(t *testing.T) {
	draining := func(t *testing.T, message string) (r *rig, c *client, id uint32, stopped func() bool) {
		r = newRig(t)
		c = r.dial()
		id = c.call(message)
		done := make(chan struct{})
		go func() { r.server.GracefulStop(); close(done) }()
		synctest.Wait()
		_ = c.frames.WritePing(true, c.lastPing)
		c.send()
		c.call("too late")
		pass(10 * time.Second)
		if want := []string{fmt.Sprint("NO_ERROR ", math.MaxInt32), "NO_ERROR 1"}; !slices.Equal(c.goAways, want) || c.closed || r.direct.Load() != 1 {
			t.Fatalf("%v, closed %v, %d direct calls", c.goAways, c.closed, r.direct.Load())
		}
		return r, c, id, func() bool {
			synctest.Wait()
			select {
			case <-done:
				return true
			default:
				return false
			}
		}
	}
	bubble(t, "waits for an answer to be taken", func(t *testing.T) {
		_, c, id, stopped := draining(t, "size 100000")
		c.grant(0, 1<<20)
		c.grant(id, 1<<20)
		c.send()
		c.want(id, filler(100_000))
		if !stopped() || !c.closed {
			t.Error("the server goes on")
		}
	})
	bubble(t, "waits for a method", func(t *testing.T) {
		r, c, _, stopped := draining(t, "deaf")
		_ = c.conn.Close()
		if stopped() {
			t.Error("the server has stopped before its method")
		}
		close(r.release)
		if !stopped() {
			t.Error("the server goes on")
		}
	})
	bubble(t, "is cut short by Stop", func(t *testing.T) {
		r, c, _, stopped := draining(t, "wait")
		r.server.Stop()
		if !stopped() || !c.closed {
			t.Error("the server goes on")
		}
	})
}

// Any header block and data get the same response as from a plain gRPC server.
func FuzzHeaders(f *testing.F) {
	for _, more := range [][]string{nil, {"grpc-timeout", "15S"}, {"a-bin", "AP8=", "a-bin", "AA"}, {"grpc-encoding", "identity", "user-agent", "x"}} {
		f.Add(strings.Join(requestOf("/test/Unary", more...), "\n"), framed("context"))
	}
	f.Add(strings.Join(requestOf("/test/Unary"), "\n"), framed("fail 50% é"))
	f.Fuzz(func(t *testing.T, lines string, data []byte) {
		pairs := strings.Split(lines, "\n")
		if len(lines) > 4000 || len(data) > 4000 || strings.Contains(lines, "grpc-timeout") && (strings.Contains(string(data), "wait") || strings.Contains(string(data), "early")) ||
			strings.Contains(string(data), "deaf") || strings.Contains(string(data), "size") {
			t.Skip() // not deterministic: deadlines race, and windows split responses differently
		}
		synctest.Test(t, func(t *testing.T) {
			compare(t, func(c *client) { c.data(c.headers(pairs[:len(pairs)&^1]), data) })
		})
	})
}

// Whatever bytes follow the handshake, the server sends valid frames, serves other clients and can stop.
func FuzzFrames(f *testing.F) {
	var block []byte
	for pair := range slices.Chunk(requestOf("/test/Unary"), 2) {
		block = appendString(appendString(append(block, 0x40), pair[0]), pair[1])
	}
	for _, message := range []string{"a", "wait", "size 70000"} {
		frames := append(appendHead(appendBlock(nil, 1, block, false), len(framed(message)), http2.FrameData, http2.FlagDataEndStream, 1), framed(message)...)
		f.Add(frames, appendWord(appendWord(nil, http2.FrameWindowUpdate, 0, 9), http2.FrameRSTStream, 1, 8))
		f.Add(frames[:40], append(frames[40:len(frames):len(frames)], "\x00\x00\x08\x06\x00\x00\x00\x00\x00ping....\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x04\x00\x10\x00\x00"...))
	}
	for _, frames := range unusualFrames(1) {
		f.Add(frames, []byte(nil))
		f.Add(frames[:len(frames)/2], frames[len(frames)/2:])
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			defer close(r.release)
			c := r.dial()
			c.reusesIDs = true
			c.window, c.streamWindow = math.MaxInt64/2, math.MaxInt64/2 // the fuzzed frames may grant any window
			for _, frames := range [][]byte{first, second} {
				c.unsent.Write(frames)
				c.send()
			}
			other := r.dial()
			other.want(other.call("a"), "a")
		})
	})
}
