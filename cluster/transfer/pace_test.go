package transfer

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/consensus/pacing"
	"vertebra/lab/wan"
	"vertebra/storage"
	"vertebra/storage/record"
)

// largeReplica has a number of records of 20 kB.
func largeReplica(t testing.TB, records int) *replica {
	t.Helper()
	r := newReplica(t, 0)
	for i := range records {
		_, err := r.shard.Apply(uint64(i+1), 1, []record.Command{testChange(i, 20_000)})
		must(t, err)
	}
	return r
}

// meter records the time and size of each write.
type meter struct {
	mu     sync.Mutex
	writes []struct {
		at    time.Time
		bytes int
	}
}

// most returns the most bytes written in any window of the given length.
func (m *meter) most(within time.Duration) (most int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for first := range m.writes {
		bytes := 0
		for _, w := range m.writes[first:] {
			if w.at.Sub(m.writes[first].at) < within {
				bytes += w.bytes
			}
		}
		most = max(most, bytes)
	}
	return most
}

type meteredConn struct {
	net.Conn
	meter *meter
}

func (c *meteredConn) Write(p []byte) (int, error) {
	c.meter.mu.Lock()
	c.meter.writes = append(c.meter.writes, struct {
		at    time.Time
		bytes int
	}{time.Now(), len(p)})
	c.meter.mu.Unlock()
	return c.Conn.Write(p)
}

// sendAt limits the bytes that a source sends in a second.
func sendAt(c *SourceConfig, rate int64) {
	limiter := pacing.NewByteLimiter(100*time.Millisecond, 0)
	limiter.SetRate(rate)
	c.WaitToSend = func(ctx context.Context, bytes int) error {
		pacing.Sleep(ctx, limiter.Reserve(time.Now(), bytes))
		return context.Cause(ctx)
	}
}

// strideBytes is how much a scan reads between two calls of its pace.
const strideBytes = 256 << 10

// scanAt makes each scan of a source read a number of bytes in a second.
func scanAt(c *SourceConfig, rate time.Duration) {
	c.NewPace = func() func(context.Context) error {
		return func(ctx context.Context) error {
			pacing.Sleep(ctx, strideBytes*time.Second/rate)
			return context.Cause(ctx)
		}
	}
}

// A disconnection cancels the building of a part, but not of the manifest, which the next connection reuses.
func TestDisconnectDuringBuild(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from := largeReplica(t, 200)
		const rate = 100_000
		source := newSource(t, from, func(c *SourceConfig) { scanAt(c, rate) })
		d := &pipeDialer{source: source, peer: "n2"}
		start := time.Now()
		conn, err := d.dial(t.Context(), request{shard: testShard}.encode())
		must(t, err)
		time.Sleep(5 * time.Second)
		must(t, conn.Close())
		d.all.Wait()
		expectHeld(t, source, 1, 0)
		end := stuck(t, d, request{shard: testShard})
		whole := time.Since(start)
		if want := from.snapshotBytes(t) * uint64(time.Second) / rate; whole < 10*time.Second || uint64(whole) > want*11/10 {
			t.Errorf("the manifest was there after %v of %v", whole, time.Duration(want))
		}
		end()
		d.all.Wait()

		conn, err = d.dial(t.Context(), request{shard: testShard}.encode())
		must(t, err)
		l := newFrameConn(conn, Timing{}.withDefaults(), systemClock{})
		must(t, l.write(kindWant, []byte{0}))
		go func() {
			for err := error(nil); err == nil; _, _, err = l.read() {
			}
		}()
		time.Sleep(5 * time.Second)
		must(t, conn.Close())
		start = time.Now()
		d.all.Wait()
		if took := time.Since(start); took > 4*time.Second { // a stride takes 2.6 s
			t.Errorf("a part was made for %v for nobody", took)
		}
	})
}

// snapshotBytes returns the size of a snapshot of r.
func (r *replica) snapshotBytes(t testing.TB) uint64 {
	t.Helper()
	s, err := r.shard.Snapshot()
	must(t, err)
	defer s.Close()
	m, err := s.Manifest()
	must(t, err)
	return m.Bytes()
}

// Concurrent pulls share the rate limit, and keepalives preserve their connections while they are throttled.
func TestThrottle(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from := largeReplica(t, 500)
		const rate = 100_000
		var sent meter
		metered := func(_ int, a, b net.Conn) (net.Conn, net.Conn) { return &meteredConn{a, &sent}, b }
		d := &pipeDialer{source: newSource(t, from, func(c *SourceConfig) { sendAt(c, rate) }), peer: "n2", wrap: metered}
		other := &pipeDialer{source: d.source, peer: "n3", wrap: metered}
		ended := make(chan error, 2)
		start := time.Now()
		var bytes uint64
		for _, d := range []*pipeDialer{d, other} {
			to := newReplica(t, 0)
			go func() {
				_, _, err := Pull(t.Context(), d.dial, to.store, PullRequest{Shard: testShard}, func(p Progress) {
					if d.peer == "n2" {
						bytes = p.Received
					}
				})
				ended <- err
			}()
		}
		must(t, <-ended)
		must(t, <-ended)
		// Only the bytes that are sent count, however much more is read.
		took, want := time.Since(start), time.Duration(2*bytes)*time.Second/rate
		if took > want*11/10 || took < want*8/10 || took < 20*time.Second {
			t.Errorf("twice %d bytes took %v, want about %v", bytes, took, want)
		}
		d.all.Wait()
		other.all.Wait()
		if d.dialed+other.dialed != 2 {
			t.Errorf("%d connections", d.dialed+other.dialed)
		}
		if most := sent.most(time.Second); most < rate/2 || most > rate*5/4+chunkBytes {
			t.Errorf("%d bytes were sent within a second", most)
		}
	})
}

// TestSlowDisk: a receiver that takes long to write a part keeps its connection.
func TestSlowDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from := newReplica(t, 20)
		to := openReplica(t, &failingFS{storage.NewMemFS(), func() error { time.Sleep(45 * time.Second); return nil }})
		d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
		i, m, err := Pull(t.Context(), d.dial, to.store, quick(), nil)
		must(t, err)
		equalAt(t, from.shard, i, m)
		d.all.Wait()
		if d.dialed != 1 {
			t.Errorf("%d connections", d.dialed)
		}
		must(t, to.store.Close())
	})
}

// A pull completes over high-latency and low-bandwidth links that stall, drop data and reset.
func TestWideAreaLinks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		from, to := largeReplica(t, 100), newReplica(t, 0)
		half := func() float64 { return 0.5 }
		out := wan.NewLink(wan.Conditions{Delay: 35 * time.Millisecond, BytesPerSecond: 20_000}, half)
		back := wan.NewLink(wan.Conditions{Delay: 35 * time.Millisecond}, half)
		d := &pipeDialer{source: newSource(t, from, nil), peer: "n2", wrap: func(_ int, a, b net.Conn) (net.Conn, net.Conn) {
			return wan.Conn(a, out, back), b
		}}
		for n, cut := range []wan.Cut{wan.Stall, wan.Drop, wan.Reset, wan.Stall} {
			time.AfterFunc(time.Duration(2+10*n)*time.Second, func() { out.SetCut(cut); back.SetCut(cut) })
			time.AfterFunc(time.Duration(7+10*n)*time.Second, func() { out.SetCut(wan.Intact); back.SetCut(wan.Intact) })
		}
		start := time.Now()
		var last Progress
		i, m, err := Pull(t.Context(), d.dial, to.store, quick(), func(p Progress) { last = p })
		must(t, err)
		equalAt(t, from.shard, i, m)
		d.all.Wait()
		synctest.Wait()
		t.Logf("%d bytes over %d connections in %v", last.Received, d.dialed, time.Since(start))
		if d.dialed < 3 {
			t.Errorf("%d connections: it was not cut at telling moments", d.dialed)
		}
	})
}
