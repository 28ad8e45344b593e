package cluster

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"vertebra/cluster/shard"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// cutLine is a node's link to its peers. While it is cut, traffic in both directions is held, but not lost, and
// connections stay open.
type cutLine struct {
	mu     sync.Mutex
	whole  chan struct{} // closed while the link is up
	broken bool
}

func newCutLine() *cutLine {
	l := &cutLine{whole: make(chan struct{})}
	close(l.whole)
	return l
}

func (l *cutLine) set(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case cut && !l.broken:
		l.whole = make(chan struct{})
	case !cut && l.broken:
		close(l.whole)
	}
	l.broken = cut
}

func (l *cutLine) await(ended <-chan struct{}) {
	l.mu.Lock()
	whole := l.whole
	l.mu.Unlock()
	select {
	case <-whole:
	case <-ended:
	}
}

type lineConn struct {
	net.Conn
	line  *cutLine
	once  sync.Once
	ended chan struct{}
}

func (l *cutLine) conn(c net.Conn) net.Conn {
	return &lineConn{Conn: c, line: l, ended: make(chan struct{})}
}

func (c *lineConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.line.await(c.ended)
	return n, err
}

func (c *lineConn) Write(p []byte) (int, error) {
	c.line.await(c.ended)
	return c.Conn.Write(p)
}

func (c *lineConn) Close() error {
	c.once.Do(func() { close(c.ended) })
	return c.Conn.Close()
}

type lineListener struct {
	net.Listener
	line *cutLine
}

func (l lineListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.line.conn(c), nil
}

// withCuttableLinks gives each node its own cutLine.
func withCuttableLinks(lines map[string]*cutLine) func(*Config) {
	var mu sync.Mutex
	return func(c *Config) {
		mu.Lock()
		defer mu.Unlock()
		l := newCutLine()
		lines[c.NodeID] = l
		c.Network.Peer = lineListener{c.Network.Peer, l}
		wrapDialled(c, func(conn net.Conn, _ string) net.Conn { return l.conn(conn) })
	}
}

// readFor reads at a node from several goroutines until the context ends. It returns the duration of the slowest read
// and the errors of those that failed.
func readFor(ctx context.Context, t testing.TB, n *Node, subject record.Subject, readers int) (longest time.Duration, failed []error) {
	var mu sync.Mutex
	var reading sync.WaitGroup
	for range readers {
		reading.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				v, err := n.View(context.Background(), subject, Freshness{})
				if err == nil {
					v.Close()
				}
				mu.Lock()
				longest = max(longest, time.Since(began))
				if err != nil {
					failed = append(failed, err)
				}
				mu.Unlock()
				thinkTime(t, testenv.Size(50*time.Millisecond, 10*time.Millisecond))
			}
		})
	}
	reading.Wait()
	return longest, failed
}

// On a partitioned leader or follower, reads fail after about ConfirmTimeout, before clients time out. The majority
// elects a leader within that time, so its reads succeed.
func TestReadsWhereANodeIsCutOff(t *testing.T) {
	t.Parallel()
	for name, ofLeader := range map[string]bool{"a follower": false, "the leader": true} {
		runSimulated(t, name, func(t *testing.T) {
			lines := map[string]*cutLine{}
			nodes := startCluster(t, 3, func(c *Config) { c.Shards = 1 }, withCuttableLinks(lines))
			populate(t, nodes[0], 3)
			settle(t, nodes[0])
			gone, subject := leading(t, nodes)
			if !ofLeader {
				for _, n := range nodes {
					if n != gone {
						gone = n
						break
					}
				}
			}
			t.Cleanup(func() { lines[gone.identity.Node].set(false) })
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			lines[gone.identity.Node].set(true)
			led, leaderless := time.Now(), time.Duration(0)
			var reading sync.WaitGroup
			reading.Go(func() {
				for ctx.Err() == nil {
					leaderless = max(leaderless, time.Since(led))
					for _, n := range nodes {
						if r := n.ShardOf(subject).Local.Load(); n != gone && r.Established() {
							led = time.Now()
						}
					}
					pause(t, 5*time.Millisecond)
				}
			})
			failures := make([][]error, len(nodes))
			for i, n := range nodes {
				reading.Go(func() {
					longest, failed := readFor(ctx, t, n, subject, 8)
					failures[i] = failed
					if longest > shard.ConfirmTimeout+time.Second {
						t.Errorf("%s: a read took %v", n.identity.Node, longest)
					}
					t.Logf("%s: the longest read took %v, %d failed", n.identity.Node, longest, len(failed))
				})
			}
			reading.Wait()
			// Reads may fail if a split vote makes the election take longer than a read waits.
			inTime := leaderless < shard.ConfirmTimeout-500*time.Millisecond
			t.Logf("without a leader for %v at most", leaderless)
			for i, n := range nodes {
				for _, err := range failures[i] {
					if !errors.Is(err, ErrUnavailable) || n != gone && inTime {
						t.Fatalf("%s: %v", n.identity.Node, err)
					}
				}
				if n == gone && len(failures[i]) == 0 {
					t.Error("no read failed where nobody can be asked")
				}
			}
		})
	}
}
