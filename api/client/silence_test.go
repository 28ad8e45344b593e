package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/consensus/pacing"
)

// faultyNetwork can silence the connections of a fakeCluster without closing them.
type faultyNetwork struct {
	mu sync.Mutex
	// pausedUntil holds when each host resumes.
	pausedUntil map[string]time.Time
	conns       []*faultyConn
}

// faultyConn is the client's end of a connection.
type faultyConn struct {
	net.Conn
	network *faultyNetwork
	host    string
	dead    atomic.Bool
	// closed ends when the client closes the connection.
	closed context.Context
	close  context.CancelFunc
}

// simulateFaults runs a test over HTTP/1.1 and over HTTP/2.
func simulateFaults(t *testing.T, test func(*testing.T, *fakeCluster, *faultyNetwork)) {
	for _, major := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP", major), func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fakeCluster) {
				f.config.HTTP2 = major == 2
				network, dial := &faultyNetwork{pausedUntil: map[string]time.Time{}}, f.config.DialContext
				f.config.DialContext = func(ctx context.Context, _, host string) (net.Conn, error) {
					conn, err := dial(ctx, "tcp", host)
					if err != nil {
						return nil, err
					}
					return network.add(conn, host), nil
				}
				t.Cleanup(network.close)
				test(t, f, network)
				for _, r := range f.takeRequests() {
					if r.ProtoMajor != major {
						t.Fatalf("a request used %s", r.Proto)
					}
				}
			})
		})
	}
}

func (n *faultyNetwork) add(conn net.Conn, host string) net.Conn {
	c := &faultyConn{Conn: conn, network: n, host: host}
	c.closed, c.close = context.WithCancel(context.Background())
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns = append(n.conns, c)
	return c
}

func (n *faultyNetwork) each(f func(*faultyConn)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.conns {
		f(c)
	}
}

func (n *faultyNetwork) close() { n.each(func(c *faultyConn) { _ = c.Close() }) }

// killConnections silences the open connections for ever. New ones work.
func (n *faultyNetwork) killConnections() { n.each(func(c *faultyConn) { c.dead.Store(true) }) }

// pause makes a host accept connections and data, but deliver nothing, like a process that has received SIGSTOP.
func (n *faultyNetwork) pause(host string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pausedUntil[host] = time.Now().Add(d)
}

func (c *faultyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.network.mu.Lock()
	wait := time.Until(c.network.pausedUntil[c.host])
	c.network.mu.Unlock()
	if c.dead.Load() {
		wait = 1000 * time.Hour
	}
	if wait > 0 && !pacing.Sleep(c.closed, wait) {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *faultyConn) Close() error {
	c.close()
	return c.Conn.Close()
}

func doWithin(c *Client, deadline time.Duration, req Request) error {
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	_, err := c.Do(ctx, req)
	return err
}

// Each node in turn is paused for 25 s. For the first second, the others respond with 503, as during an election.
func TestCallersWithADeadlineSurviveThePauseOfEachNode(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
		var electedAt time.Time
		f.handle = func(w http.ResponseWriter, _ *http.Request) {
			if time.Now().Before(electedAt) {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}
		c := f.connect()
		ctx, stop := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		var calls atomic.Int64
		for i, req := range []Request{read, read, read, idempotent} {
			callers.Go(func() {
				for pacing.Sleep(ctx, time.Duration(1+i*i)*170*time.Millisecond) {
					if err := doWithin(c, 2*time.Second, req); err != nil {
						t.Errorf("%s at %v: %v", req.Method, time.Now().Format(time.StampMilli), err)
					}
					calls.Add(1)
				}
			})
		}
		time.Sleep(3 * time.Second)
		for _, host := range []string{n1, n2, n3} {
			f.change(func() { electedAt = time.Now().Add(time.Second) })
			network.pause(host, 25*time.Second)
			time.Sleep(25 * time.Second)
		}
		stop()
		callers.Wait()
		if calls.Load() < 600 {
			t.Errorf("only %d calls", calls.Load())
		}
	})
}

// preferFirstNode connects a client whose requests for the test's patient go to n1 while that works.
func preferFirstNode(f *fakeCluster) *Client {
	f.members[0].Holds, f.members[0].Leads = patientSlots, patientSlots
	return f.connect()
}

func TestAttemptsAtAPausedNodeAreAbandonedIfThatIsSafe(t *testing.T) {
	for name, tc := range map[string]struct {
		req            Request
		deadline, took time.Duration
		want           error
	}{
		"short deadline":   {read, 400 * time.Millisecond, 200 * time.Millisecond, nil},
		"long deadline":    {read, time.Hour, 2 * time.Second, nil},
		"idempotent write": {idempotent, 2 * time.Second, time.Second, nil},
		"other write":      {write, time.Hour, 5 * time.Second, nil},
		"other, too late":  {write, 2 * time.Second, 2 * time.Second, ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
				c, start := preferFirstNode(f), time.Now()
				network.pause(n1, 5*time.Second)
				err := doWithin(c, tc.deadline, tc.req)
				if !errors.Is(err, tc.want) || time.Since(start) > tc.took {
					t.Errorf("after %v: %v", time.Since(start), err)
				}
				if n := len(f.takeRequests()); tc.req.Method == "POST" && !tc.req.Idempotent && n != 1 {
					t.Errorf("the write was sent %d times", n)
				}
			})
		})
	}
}

func TestClientStartsWithinADeadlineBesideAPausedNode(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
		network.pause(n1, time.Minute)
		f.config.Endpoints = append(f.config.Endpoints, "https://"+n2)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		c, err := New(ctx, f.config)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Do(ctx, read); err != nil {
			t.Error(err)
		}
	})
}

func TestSlowRequestKeepsItsWholeDeadline(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
		c := preferFirstNode(f)
		f.change(func() { f.work = map[string]time.Duration{n1: 1900 * time.Millisecond} })
		if err := doWithin(c, 2*time.Second, read); err != nil {
			t.Error(err)
		}
		if requests := f.takeRequests(); len(requests) != 1 || requests[0].Host != n1 {
			t.Errorf("the request was abandoned, or sent %d times", len(requests))
		}
	})
}

func TestNodeThatUsesUpADeadlineIsAvoidedAlthoughItIsReady(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
		c := preferFirstNode(f)
		f.change(func() { f.work = map[string]time.Duration{n1: time.Hour} })
		if err := doWithin(c, time.Second, read); !errors.Is(err, ErrUnavailable) {
			t.Errorf("got %v", err)
		}
		time.Sleep(refreshInterval / 2)
		f.expectHosts(c, read, n2, n3)
		f.change(func() { f.work = nil })
		time.Sleep(refreshInterval)
		f.expectHosts(c, read, n1)
	})
}

// A load balancer fails over, and its connections go silent. A new one works at once.
func TestSilentConnectionsAreDiscardedTogether(t *testing.T) {
	for deadline, mayFail := range map[time.Duration]int{time.Minute: 0, 2 * time.Second: 1} {
		simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
			f.config.DisableDiscovery, f.latency = true, map[string]time.Duration{n1: time.Millisecond}
			c := f.connect()
			var callers sync.WaitGroup
			for range 8 {
				callers.Go(func() { _ = doWithin(c, deadline, read) })
			}
			callers.Wait()
			network.killConnections()
			for i := range 3 {
				if err := doWithin(c, deadline, read); err != nil && i >= mayFail {
					t.Errorf("call %d with a deadline of %v: %v", i+1, deadline, err)
				}
			}
		})
	}
}

func TestTimeoutWithoutAResponseIsUnavailable(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, network *faultyNetwork) {
		c := f.connect()
		newFakeIssuer(t, f)
		app, err := c.As(f.config.Credentials)
		if err != nil {
			t.Fatal(err)
		}
		for _, host := range []string{n1, n2, n3} {
			network.pause(host, time.Hour)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, tokenErr := app.Token(ctx)
		for name, err := range map[string]error{
			"deadline": doWithin(c, time.Second, read), "timeout": doWithin(c, time.Hour, read),
			"sign-in": doWithin(app, time.Second, read), "token": tokenErr,
		} {
			if !errors.Is(err, ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: %v", name, err)
			}
		}
		ctx, cancel = context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := c.Do(ctx, read); errors.Is(err, ErrUnavailable) || !errors.Is(err, context.Canceled) {
			t.Errorf("a cancelled call: %v", err)
		}
	})
}

// The connection breaks after the server has received a GET, which net/http would repeat by itself.
func TestTransportRepeatsNoSingleUseRequest(t *testing.T) {
	simulateFaults(t, func(t *testing.T, f *fakeCluster, _ *faultyNetwork) {
		f.config.DisableDiscovery = true
		c := f.connect()
		f.expectHosts(c, read, n1)
		f.change(func() { f.handle = respondWith("", lost) })
		if _, err := c.Mailbox("X26ABC1", "password", "key").Do(t.Context(), Request{Path: "/inbox"}); err != nil {
			t.Fatal(err)
		}
		requests := f.takeRequests()
		if len(requests) != 2 || requests[0].Header.Get("Authorization") == requests[1].Header.Get("Authorization") {
			t.Errorf("%d requests, want 2 with different signatures", len(requests))
		}
		if r := requests[0]; len(r.TransferEncoding) > 0 || r.Header.Get("Content-Length") != "" {
			t.Errorf("the GET announces a body: %v %v", r.TransferEncoding, r.Header)
		}
		f.change(func() { f.handle = respondWith("", lost) })
		_, err := c.Do(t.Context(), Request{Path: "/$export"})
		if n := len(f.takeRequests()); n != 1 || !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("%d exports were started: %v", n, err)
		}
	})
}
