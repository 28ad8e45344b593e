package transfer

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"vertebra/lab/property"
	"vertebra/storage"
)

// once attempts a pull without reconnecting.
func once(t *testing.T, d *pipeDialer, to *replica, change func(*PullRequest)) error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	request := quick()
	if change != nil {
		change(&request)
	}
	_, _, err := Pull(ctx, d.dial, to.store, request, func(p Progress) {
		if p.LastErr != nil {
			cancel()
		}
	})
	return err
}

// A source reports the right error for each request that it cannot serve.
func TestRemoteErrors(t *testing.T) {
	from, to, empty := newReplica(t, 20), newReplica(t, 0), newReplica(t, 0)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
	if err := once(t, d, to, func(r *PullRequest) { r.Shard = 9 }); !errors.Is(err, ErrNoShard) {
		t.Errorf("another shard: %v", err)
	}
	err := once(t, d, to, func(r *PullRequest) { r.MinIndex = 21 })
	if refused, ok := errors.AsType[*RemoteError](err); !ok || refused.Reason != ErrBehind || refused.Index != 20 {
		t.Errorf("a later index: %v", err)
	}
	d.source = newSource(t, empty, nil)
	if err := once(t, d, to, nil); !errors.Is(err, ErrBehind) {
		t.Errorf("a shard that has applied nothing: %v", err)
	}
	d.source = newSource(t, from, func(c *SourceConfig) {
		c.Open = func(storage.ShardID) (*storage.Snapshot, error) { return nil, errors.New("out of luck") }
	})
	err = once(t, d, to, nil)
	if refused, ok := errors.AsType[*RemoteError](err); !ok || refused.Reason != ErrFailed || refused.Text != "out of luck" {
		t.Errorf("a failure: %v", err)
	}
	must(t, d.source.Close())
	if err := once(t, d, to, nil); !errors.Is(err, ErrClosed) {
		t.Errorf("a closed source: %v", err)
	}
	near, far := net.Pipe()
	go func() { _, _, _ = newFrameConn(far, impatient, systemClock{}).read() }()
	if err := d.source.Serve(t.Context(), "n2", []byte{layersVersion + 1, 1, 1}, near); !errors.Is(err, ErrVersion) {
		t.Errorf("another version: %v", err)
	}
}

// Errors survive a round trip, and the decoder does not panic on arbitrary input.
func TestRemoteErrorCodec(t *testing.T) {
	for _, reason := range wireErrors {
		want := RemoteError{Reason: reason, RetryAfter: 1500 * time.Millisecond, Index: 1 << 40, Text: "why"}
		got, ok := errors.AsType[*RemoteError](decodeRemoteError(want.encode()))
		if !ok || *got != want || !errors.Is(got, reason) {
			t.Errorf("%v became %v", want, got)
		}
	}
	property.Check(t, func(t *rapid.T) {
		b := rapid.SliceOf(rapid.Byte()).Draw(t, "bytes")
		if err := decodeRemoteError(b); err == nil {
			t.Fatal("no error")
		}
		if r, err := decodeRequest(b); err == nil && string(r.encode()) == "" {
			t.Fatal("an empty head")
		}
	})
}

// Arbitrary bytes from a peer never make either side panic, hang or accept an incomplete snapshot.
func TestArbitraryPeerInput(t *testing.T) {
	hasty := Timing{KeepaliveInterval: 4 * time.Millisecond, IOTimeout: 10 * time.Millisecond}
	from, to := newReplica(t, 20), newReplica(t, 0)
	source := newSource(t, from, func(c *SourceConfig) { c.Timing = hasty })
	property.Check(t, func(r *rapid.T) {
		stream := rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(r, "stream")
		if rapid.Bool().Draw(r, "framed") { // get past the length check
			stream = append([]byte{byte(rapid.IntRange(1, 8).Draw(r, "kind")), 0, 0, 0, byte(len(stream))}, stream...)
		}
		talk := func(c net.Conn) {
			go func() { _, _ = c.Write(stream) }()
			l := newFrameConn(c, hasty, systemClock{})
			for err := error(nil); err == nil; _, err = l.readAny() {
			}
			_ = c.Close()
		}
		near, far := net.Pipe()
		go talk(far)
		if err := source.Serve(t.Context(), "n2", request{shard: testShard}.encode(), near); err == nil {
			// A receiver may send kindDone at any time.
			if len(stream) < frameHeader || kind(stream[0]) != kindDone && kind(stream[0]) != kindKeepalive {
				r.Fatalf("a stranger was served: %x", stream)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		dial := func(context.Context, []byte) (net.Conn, error) {
			near, far := net.Pipe()
			go talk(far)
			return near, nil
		}
		q := quick()
		q.Timing = hasty
		if _, _, err := Pull(ctx, dial, to.store, q, func(Progress) { cancel() }); err == nil {
			r.Fatal("pulled from a stranger")
		}
	})
}

// counts returns the numbers of snapshots that are in use and idle.
func (s *Source) counts() (open, idle int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.held {
		if h.reused != nil {
			idle++
		}
	}
	return len(s.held), idle
}

func expectHeld(t *testing.T, s *Source, open, idle int) {
	t.Helper()
	if o, i := s.counts(); o != open || i != idle {
		t.Fatalf("%d snapshots are open, %d of them idle; want %d and %d", o, i, open, idle)
	}
}

// bubble runs a test under synctest. The test must close its stores and sources.
func bubble(t *testing.T, run func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, run)
}

// A snapshot stays open for a disconnected receiver until the idle timeout.
func TestIdle(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from := newReplica(t, 40)
		opened := 0
		source := newSource(t, from, func(c *SourceConfig) {
			c.Open = func(id storage.ShardID) (*storage.Snapshot, error) { opened++; return from.snapshot(id) }
		})
		d := &pipeDialer{source: source, peer: "n2"}
		to := newReplica(t, 0)
		pullSome(t, d, to, quick(), 2)
		d.all.Wait()
		synctest.Wait()
		expectHeld(t, source, 1, 1)
		from.apply(t, 45)
		time.Sleep(59 * time.Second)
		pullSome(t, d, to, quick(), 3)
		d.all.Wait()
		time.Sleep(59 * time.Second)
		synctest.Wait()
		expectHeld(t, source, 1, 1)
		if opened != 1 {
			t.Fatalf("%d snapshots for one pull", opened)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		expectHeld(t, source, 0, 0)

		pullSome(t, d, to, quick(), 2)
		d.all.Wait()
		from.apply(t, 50)
		q := quick()
		q.MinIndex = 50 // the idle snapshot is too old and is closed
		i, m, err := Pull(t.Context(), d.dial, to.store, q, nil)
		must(t, err)
		equalAt(t, from.shard, i, m)
		d.all.Wait()
		synctest.Wait()
		expectHeld(t, source, 0, 0)
	})
}

// A long idle timeout lets a receiver restart, but holds neither another pull nor the disk for more than a minute.
func TestLongIdle(t *testing.T) {
	for _, demand := range []string{"none", "another pull", "disk space"} {
		bubble(t, func(t *testing.T) {
			from := newReplica(t, 40)
			source := newSource(t, from, func(c *SourceConfig) {
				c.Idle, c.Limit = 10*time.Minute, 1
				c.HasRoom = func() bool { return demand != "disk space" }
				c.Open = func(storage.ShardID) (*storage.Snapshot, error) { return from.snapshot(testShard) }
			})
			d := &pipeDialer{source: source, peer: "n2"}
			pullSome(t, d, newReplica(t, 0), quick(), 2)
			d.all.Wait()
			time.Sleep(5 * time.Minute)
			switch demand {
			case "none":
				expectHeld(t, source, 1, 1)
			case "disk space":
				expectHeld(t, source, 0, 0)
			default:
				end := stuck(t, d, request{shard: testShard + 1})
				expectHeld(t, source, 1, 0)
				end()
				d.all.Wait()
			}
		})
	}
}

// stuck starts a receiver that reads the manifest and then sends only keepalives.
func stuck(t *testing.T, d *pipeDialer, r request) (end func()) {
	t.Helper()
	conn, err := d.dial(t.Context(), r.encode())
	must(t, err)
	l := newFrameConn(conn, Timing{}.withDefaults(), systemClock{})
	ctx, cancel := context.WithCancel(t.Context())
	go l.sendKeepalives(ctx)
	manifest := make(chan error, 1)
	go func() {
		k, _, err := l.read()
		if k != kindManifest && err == nil {
			err = errors.New("no manifest")
		}
		manifest <- err
		for err == nil {
			_, _, err = l.read()
		}
	}()
	must(t, <-manifest)
	return func() { cancel(); _ = conn.Close() }
}

// A source enforces its snapshot limit and gives rejected receivers a retry delay.
func TestBusy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from, to := newReplica(t, 20), newReplica(t, 0)
		source := newSource(t, from, nil)
		d := &pipeDialer{source: source, peer: "n2"}
		endFirst := stuck(t, d, request{shard: testShard})
		from.apply(t, 21)
		d.peer = "n3"
		endSecond := stuck(t, d, request{shard: testShard, atLeast: 21})
		expectHeld(t, source, 2, 0)
		from.apply(t, 22)
		d.peer = "n4"
		err := once(t, d, to, func(r *PullRequest) { r.MinIndex = 22 })
		if refused, ok := errors.AsType[*RemoteError](err); !ok || refused.Reason != ErrBusy || refused.RetryAfter != 5*time.Second {
			t.Fatalf("a third snapshot: %v", err)
		}
		must(t, once(t, d, to, nil)) // reuses an open snapshot
		expectHeld(t, source, 2, 0)

		time.AfterFunc(12*time.Second, endFirst)
		start := time.Now()
		late := newReplica(t, 0)
		q := quick()
		q.MinIndex = 22
		_, m, err := Pull(t.Context(), d.dial, late.store, q, nil)
		must(t, err)
		if waited := time.Since(start); m.Index != 22 || waited < 12*time.Second || waited > 18*time.Second {
			t.Fatalf("pulled %d after %v", m.Index, waited)
		}
		endSecond()
		d.all.Wait()
	})
}

// TestTooManyPulls: connections are bounded, however many share a snapshot.
func TestTooManyPulls(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from, to := newReplica(t, 20), newReplica(t, 0)
		d := &pipeDialer{source: newSource(t, from, func(c *SourceConfig) { c.Limit = 1 })}
		var ends []func()
		for n := range pullsPerSnapshot {
			d.peer = string(rune('a' + n))
			ends = append(ends, stuck(t, d, request{shard: testShard}))
		}
		d.peer = "one more"
		if err := once(t, d, to, nil); !errors.Is(err, ErrBusy) {
			t.Fatal(err)
		}
		for _, end := range ends {
			end()
		}
		d.all.Wait()
	})
}

// A new pull replaces only the same peer's pull of the same shard.
func TestReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from := newReplica(t, 20)
		d := &pipeDialer{source: newSource(t, from, nil), peer: "n3"}
		endOther := stuck(t, d, request{shard: testShard})
		d.peer = "n2"
		old := make(chan error, 1)
		gate, waits := make(chan struct{}), make(chan struct{})
		slow := &failingFS{storage.NewMemFS(), func() error {
			select {
			case <-waits:
			default:
				close(waits)
			}
			<-gate
			return nil
		}}
		first := openReplica(t, slow)
		go func() {
			_, _, err := Pull(t.Context(), d.dial, first.store, quick(), nil)
			old <- err
		}()
		<-waits
		second := newReplica(t, 0)
		i, m, err := Pull(t.Context(), d.dial, second.store, quick(), nil)
		must(t, err)
		equalAt(t, from.shard, i, m)
		close(gate)
		if err := <-old; !errors.Is(err, ErrReplaced) {
			t.Fatalf("the old pull ended with %v", err)
		}
		must(t, first.store.Close())
		expectHeld(t, d.source, 1, 0)
		endOther()
		d.all.Wait()
	})
}

// Closing a source fails its pulls with ErrClosed and closes all snapshots.
func TestClose(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from := newReplica(t, 20)
		config := SourceConfig{Open: from.snapshot}
		sendAt(&config, 10)
		source := NewSource(config)
		d := &pipeDialer{source: source, peer: "n2"}
		to := newReplica(t, 0)
		ctx, cancel := context.WithCancel(t.Context())
		var closed atomic.Bool
		time.AfterFunc(time.Minute, func() { must(t, source.Close()); closed.Store(true) })
		_, _, err := Pull(ctx, d.dial, to.store, quick(), func(p Progress) {
			if p.LastErr != nil {
				cancel()
			}
		})
		if !errors.Is(err, ErrClosed) {
			t.Fatalf("ended with %v", err)
		}
		d.all.Wait()
		synctest.Wait()
		expectHeld(t, source, 0, 0)
		if !closed.Load() {
			t.Fatal("ended before its time")
		}
	})
}
