package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/consensus/pacing"
)

// opened returns the number of connections so far.
func (n *faultyNetwork) opened() (all int) {
	n.each(func(*faultyConn) { all++ })
	return all
}

// arrive starts perSecond reads a second for a period, whether or not earlier ones have ended, as a server does. Each
// has three seconds. It returns how many failed.
func arrive(c *Client, perSecond int, period time.Duration) (failed int32) {
	var callers sync.WaitGroup
	var failures atomic.Int32
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(time.Second / time.Duration(perSecond)) {
		callers.Go(func() {
			if doWithin(c, 3*time.Second, read) != nil {
				failures.Add(1)
			}
		})
	}
	callers.Wait()
	return failures.Load()
}

// oneCore does pieces of work in the order of their arrival.
type oneCore struct {
	mu   sync.Mutex
	free time.Time
	cost time.Duration // of a response
}

// add queues work, and returns the time until it is done.
func (c *oneCore) add(work time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.free = time.Now().Add(max(time.Until(c.free), 0) + work)
	return time.Until(c.free)
}

// costlyConn charges a core for each response, and ten times as much for the handshake.
type costlyConn struct {
	*faultyConn
	core  *oneCore
	began bool
}

func (c *costlyConn) Read(p []byte) (int, error) {
	n, err := c.faultyConn.Read(p)
	work := c.core.cost
	if !c.began {
		c.began, work = true, 10*work
	}
	if n > 0 && !pacing.Sleep(c.closed, c.core.add(work)) {
		return 0, net.ErrClosed
	}
	return n, err
}

// chargeOneCore makes the client use one node, and returns its core.
func chargeOneCore(f *fakeCluster, cost time.Duration) *oneCore {
	core, dial := &oneCore{cost: cost}, f.config.DialContext
	f.config.DisableDiscovery = true
	f.config.DialContext = func(ctx context.Context, kind, host string) (net.Conn, error) {
		conn, err := dial(ctx, kind, host)
		if err != nil {
			return nil, err
		}
		return &costlyConn{faultyConn: conn.(*faultyConn), core: core}, nil
	}
	return core
}

// A node whose core is 15% busy pauses for a second.
func TestClientRecoversFromAPause(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
		core := chargeOneCore(f, 500*time.Microsecond)
		c := f.connect()
		arrive(c, 10, time.Second)
		if failed := arrive(c, 300, 2*time.Second); failed > 0 {
			t.Fatalf("%d reads failed before the pause", failed)
		}
		before := network.opened()
		core.add(time.Second)
		if failed := arrive(c, 300, 7*time.Second); failed > 0 {
			t.Errorf("%d of 2,100 reads failed, and the client opened %d connections", failed, network.opened()-before)
		}
	})
}

// One request of many loses its connection, while the node serves all others.
func TestOneBrokenConnectionSparesTheOthers(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
		f.config.DisableDiscovery, f.work = true, map[string]time.Duration{n1: 100 * time.Millisecond}
		c := f.connect()
		arrive(c, 1000, 500*time.Millisecond)
		before := network.opened()
		f.change(func() { f.handle = respondWith("", http.StatusOK, http.StatusOK, lost) })
		arrive(c, 1000, 500*time.Millisecond)
		if all := network.opened(); all-before > 10 {
			t.Errorf("one of %d connections broke, and the client opened %d", before, all-before)
		}
	})
}

// The pause outlasts the deadline, so the oldest waiting requests have no time left when it ends.
func TestBusyClientRecoversFromALongPause(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
		const perSecond = 400 // 80% of the core
		core := chargeOneCore(f, 2*time.Millisecond)
		c := f.connect()
		arrive(c, 10, time.Second)
		core.add(5 * time.Second)
		var earlier sync.WaitGroup
		earlier.Go(func() { arrive(c, perSecond, 8*time.Second) })
		time.Sleep(8 * time.Second)
		if failed := arrive(c, perSecond, 4*time.Second); failed > perSecond/4 {
			t.Errorf("%d of %d reads failed", failed, 4*perSecond)
		}
		earlier.Wait()
	})
}

// startMany sends copies of a request at once, all of which must succeed.
func startMany(t *testing.T, c *Client, n int, req Request) (wait func()) {
	var callers sync.WaitGroup
	for range n {
		callers.Go(func() {
			if err := doWithin(c, time.Minute, req); err != nil {
				t.Error(err)
			}
		})
	}
	synctest.Wait()
	return callers.Wait
}

func TestFullPoolQueuesRequestsButNotHealthChecks(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
		f.config.DisableDiscovery, f.config.MaxConnections = true, 8
		f.config.WrapTransport = func(next http.RoundTripper) http.RoundTripper { return next }
		f.work = map[string]time.Duration{n1: time.Second}
		c, start := f.connect(), time.Now()
		wait := startMany(t, c, 24, read)
		if err := c.pool.probeAll(t.Context(), time.Millisecond); err != nil {
			t.Errorf("health check: %v", err)
		}
		if err := doWithin(c, time.Millisecond, write); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("a write that never left the queue: %v", err)
		}
		wait()
		if took := time.Since(start); took != 3*time.Second || network.opened() > 9 {
			t.Errorf("three rounds of requests took %v and %d connections", took, network.opened())
		}
	})
}

func TestLongRequestsLeaveRoomForShortOnes(t *testing.T) {
	for _, long := range []Request{
		{Path: "/messageexchange/X26ABC1/inbox/1/1"},
		{Path: "/bulk/files/1/1"},
		{Path: read.Path, Header: http.Header{"X-Sync-Wait": {"29"}}},
	} {
		simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
			f.config.DisableDiscovery, f.config.MaxConnections = true, 4
			f.work = map[string]time.Duration{n1: 10 * time.Second}
			c := f.connect()
			wait := startMany(t, c, 8, long)
			f.change(func() { f.work = nil })
			if err := doWithin(c, time.Millisecond, read); err != nil {
				t.Errorf("beside %s: %v", long.Path, err)
			}
			wait()
		})
	}
}

func TestDialOutlastsItsRequest(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
		f.config.DisableDiscovery, f.config.MaxConnections = true, 1
		c := f.connect()
		network.pause(n1, 70*time.Millisecond)
		first := doWithin(c, 50*time.Millisecond, read)
		second := doWithin(c, 50*time.Millisecond, read)
		if first == nil || second != nil || network.opened() != 1 {
			t.Errorf("%v, then %v, on %d connections", first, second, network.opened())
		}
	})
}

// The first node holds its requests for five seconds, and reports after one that it is not ready.
func TestRepeatableRequestLeavesAnUnreadyNode(t *testing.T) {
	for name, tc := range map[string]struct {
		req                Request
		allUnready, leaves bool
	}{
		"read": {read, false, true}, "idempotent write": {idempotent, false, true},
		"other write": {write, false, false}, "no ready node": {read, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
				start := time.Now()
				f.config.WrapTransport = func(next http.RoundTripper) http.RoundTripper {
					return roundTripFunc(func(r *http.Request) (*http.Response, error) {
						hung := r.URL.Host == n1 && time.Since(start) > time.Second
						if r.URL.Path == "/readyz" && (hung || tc.allUnready) {
							return &http.Response{StatusCode: http.StatusServiceUnavailable}, nil
						}
						return next.RoundTrip(r)
					})
				}
				c := preferFirstNode(f)
				f.change(func() { f.work = map[string]time.Duration{n1: 5 * time.Second} })
				if err := doWithin(c, 2*time.Second, tc.req); (err == nil) != tc.leaves {
					t.Errorf("after %v: %v", time.Since(start), err)
				}
			})
		})
	}
}

func TestWaitInAMovingQueueIsNotTimed(t *testing.T) {
	for _, req := range []Request{write, {Path: "/bulk/files/1/1"}} {
		simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
			f.config.DisableDiscovery, f.config.MaxConnections, f.config.MaxAttempts = true, 4, 1
			f.config.AttemptTimeout = time.Second
			f.work = map[string]time.Duration{n1: 900 * time.Millisecond}
			startMany(t, f.connect(), 40, req)()
		})
	}
}

func TestRequestsLeaveAQueueThatDoesNotMove(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
		f.config.MaxConnections, f.config.MaxAttempts = 2, 2
		c := preferFirstNode(f)
		f.change(func() { f.work = map[string]time.Duration{n1: time.Hour} })
		startMany(t, c, 40, read)()
	})
}

// hangingTransport never responds.
type hangingTransport struct{}

func (hangingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	<-req.Context().Done()
	return nil, req.Context().Err()
}

func TestAttemptThroughAWrapperTimesOut(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.config.DisableDiscovery, f.config.MaxAttempts, f.config.AttemptTimeout = true, 1, time.Second
		f.config.WrapTransport = func(http.RoundTripper) http.RoundTripper { return hangingTransport{} }
		start := time.Now()
		err := doWithin(f.connect(), time.Minute, read)
		if took := time.Since(start); took != time.Second || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestPoolGrowsPastSilentHandshakes(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
		f.config.DisableDiscovery = true
		f.work = map[string]time.Duration{n1: 40 * time.Millisecond}
		dial := f.config.DialContext
		f.config.DialContext = func(ctx context.Context, kind, host string) (net.Conn, error) {
			conn, err := dial(ctx, kind, host)
			conn.(*faultyConn).dead.Store(network.opened() == 3 || network.opened() == 6)
			return conn, err
		}
		c := f.connect()
		startMany(t, c, 1, read)()
		if failed := arrive(c, 400, 5*time.Second); failed > 2 {
			t.Errorf("%d reads failed", failed)
		}
	})
}

func TestClientLeavesACutOffNodeAndReturns(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
		c := preferFirstNode(f)
		f.change(func() { f.cutOff, f.work = []string{n1}, map[string]time.Duration{n1: time.Hour} })
		if err := doWithin(c, 2*time.Second, read); err != nil {
			t.Errorf("a read stayed at the node: %v", err)
		}
		all := []string{n1, n2, n3}
		for _, step := range []struct{ cutOff, unready, want []string }{
			{all[:1], nil, all[1:]},
			{all, nil, all[:1]},
			{all, all[:2], all[2:]},
			{nil, nil, all[:1]},
		} {
			f.change(func() { f.cutOff, f.unready, f.work = step.cutOff, step.unready, nil })
			time.Sleep(2 * refreshInterval)
			f.expectHosts(c, write, step.want...)
		}
	})
}
