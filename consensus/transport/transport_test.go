package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// memoryNetwork is an in-memory network. If wrap is set, it is applied to each connection.
type memoryNetwork struct {
	mu        sync.Mutex
	listeners map[string]*memoryListener
	dialled   map[string]int // by "from>to"
	wrap      func(from, to string, conn net.Conn) (net.Conn, error)
}

func newMemoryNetwork() *memoryNetwork {
	return &memoryNetwork{listeners: map[string]*memoryListener{}, dialled: map[string]int{}}
}

type memoryListener struct {
	address string
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *memoryNetwork) listen(address string) *memoryListener {
	m := &memoryListener{address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.listeners[address] = m
	return m
}

func (m *memoryListener) Accept() (net.Conn, error) {
	select {
	case c := <-m.conns:
		return c, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

func (m *memoryListener) Close() error {
	m.once.Do(func() { close(m.closed) })
	return nil
}

func (m *memoryListener) Addr() net.Addr { return &net.UnixAddr{Name: m.address, Net: "memory"} }

func (l *memoryNetwork) dialer(from string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, to string) (net.Conn, error) {
		l.mu.Lock()
		m, wrap := l.listeners[to], l.wrap
		l.dialled[from+">"+to]++
		l.mu.Unlock()
		if m == nil {
			return nil, errors.New("connection refused")
		}
		near, far := net.Pipe()
		var conn net.Conn = near
		if wrap != nil {
			var err error
			if conn, err = wrap(from, to, near); err != nil {
				return nil, err
			}
		}
		select {
		case m.conns <- far:
			return conn, nil
		case <-m.closed:
			_ = conn.Close()
			return nil, errors.New("connection refused")
		case <-ctx.Done():
			_ = conn.Close()
			return nil, ctx.Err()
		}
	}
}

// recordingFSM is a raft state machine that records its commands in order.
type recordingFSM struct {
	mu    sync.Mutex
	lines []string
}

func (b *recordingFSM) Apply(l *raft.Log) any {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, string(l.Data))
	return len(b.lines)
}

func (b *recordingFSM) Snapshot() (raft.FSMSnapshot, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return bookSnapshot(fmt.Sprintf("%q", b.lines)), nil
}

func (b *recordingFSM) Restore(r io.ReadCloser) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = []string{"restored " + fmt.Sprint(len(data))}
	return nil
}

func (b *recordingFSM) size() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.lines)
}

type bookSnapshot string

func (s bookSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write([]byte(s)); err != nil {
		return err
	}
	return sink.Close()
}

func (bookSnapshot) Release() {}

// member is one node of a test's cluster with some groups.
type member struct {
	name   string
	node   *Node
	rafts  map[uint32]*raft.Raft
	books  map[uint32]*recordingFSM
	stores map[uint32]*raft.InmemStore

	mu      sync.Mutex
	matched map[string]uint64 // "group peer term": index
	seen    []VisibleIndex
}

func (m *member) term(group uint32) (uint64, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.rafts[group]
	if r == nil {
		return 0, false
	}
	return r.CurrentTerm(), true
}

// whileFollowing does not pin the term, unlike consensus.Group.WhileFollowing.
func (m *member) whileFollowing(group uint32, term uint64, do func()) bool {
	m.mu.Lock()
	r := m.rafts[group]
	m.mu.Unlock()
	if r == nil || r.CurrentTerm() != term || r.State() != raft.Follower {
		return false
	}
	do()
	return true
}

func peerOf(name string) Peer { return Peer{name, "1"} }

// testCluster is a test cluster on an in-memory network.
type testCluster struct {
	t        testing.TB
	net      *memoryNetwork
	names    []string
	members  map[string]*member
	change   func(*Config)      // adjusts each node's config
	tune     func(*raft.Config) // adjusts each raft's config
	handle   func(*Group) raft.Transport
	stable   raft.StableStore // if set, used by the next group to join
	stopping sync.Once
}

func newTestCluster(t testing.TB, names ...string) *testCluster {
	c := &testCluster{t: t, net: newMemoryNetwork(), names: names, members: map[string]*member{}}
	return c
}

func (c *testCluster) config(name string) Config {
	return Config{
		Cluster: "test", Self: peerOf(name), Address: name, Insecure: true,
		Listener: c.net.listen(name), Dial: c.net.dialer(name),
		Resolve: func(id raft.ServerID) (string, bool) {
			p, err := ParseServerID(id)
			return p.Node, err == nil
		},
	}
}

func (c *testCluster) open(name string) *member {
	m := &member{name: name, rafts: map[uint32]*raft.Raft{}, books: map[uint32]*recordingFSM{},
		stores: map[uint32]*raft.InmemStore{}, matched: map[string]uint64{}}
	conf := c.config(name)
	conf.Term, conf.WhileFollowing = m.term, m.whileFollowing
	conf.OnMatched = func(group uint32, peer raft.ServerID, term, index uint64) {
		m.mu.Lock()
		defer m.mu.Unlock()
		key := fmt.Sprintf("%d %s %d", group, peer, term)
		m.matched[key] = max(m.matched[key], index)
	}
	conf.OnVisible = func(_ raft.ServerID, seen []VisibleIndex) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.seen = append(m.seen, seen...)
	}
	if c.change != nil {
		c.change(&conf)
	}
	node, err := Open(conf)
	if err != nil {
		c.t.Fatal(err)
	}
	m.node = node
	c.members[name] = m
	return m
}

func (c *testCluster) servers() (servers []raft.Server) {
	for _, name := range c.names {
		servers = append(servers, raft.Server{ID: peerOf(name).ServerID(), Address: raft.ServerAddress(name)})
	}
	return servers
}

// join starts a group on a member. If servers is nil, it waits to be added.
func (c *testCluster) join(m *member, group uint32, servers []raft.Server) *raft.Raft {
	g, err := m.node.Group(group)
	if err != nil {
		c.t.Fatal(err)
	}
	conf := raft.DefaultConfig()
	conf.LocalID = m.node.self
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = 600*time.Millisecond, 600*time.Millisecond, 400*time.Millisecond
	conf.Logger = hclog.NewNullLogger()
	conf.NoLegacyTelemetry = true
	conf.ShutdownOnRemove = false
	if c.tune != nil {
		c.tune(conf)
	}
	var transport raft.Transport = g
	if c.handle != nil {
		transport = c.handle(g)
	}
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	var stable raft.StableStore = store
	if c.stable != nil {
		stable = c.stable
	}
	if servers != nil {
		if err := raft.BootstrapCluster(conf, store, stable, snapshots, transport, raft.Configuration{Servers: servers}); err != nil {
			c.t.Fatal(err)
		}
	}
	b := &recordingFSM{}
	r, err := raft.NewRaft(conf, b, store, stable, snapshots, transport)
	if err != nil {
		c.t.Fatal(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rafts[group], m.books[group], m.stores[group] = r, b, store
	return r
}

// start opens all members with groups 1 to groups.
func (c *testCluster) start(groups int) {
	for _, name := range c.names {
		c.open(name)
	}
	for g := range uint32(groups) {
		for _, name := range c.names {
			c.join(c.members[name], g+1, c.servers())
		}
	}
}

func (c *testCluster) close() {
	c.stopping.Do(func() {
		var wait sync.WaitGroup
		for _, m := range c.members {
			for _, r := range m.rafts {
				wait.Go(func() { _ = r.Shutdown().Error() })
			}
		}
		wait.Wait()
		for _, m := range c.members {
			if err := m.node.Close(); err != nil {
				c.t.Errorf("closing %s: %v", m.name, err)
			}
		}
	})
}

// await waits until a condition holds.
func await(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for range 6000 {
		if holds() {
			return
		}
		<-time.After(5 * time.Millisecond)
	}
	t.Fatalf("%s: does not happen", what)
}

// leader waits for a leader of a group among some members, all when none are named.
func (c *testCluster) leader(group uint32, among ...string) *member {
	c.t.Helper()
	if among == nil {
		among = c.names
	}
	var leader *member
	await(c.t, fmt.Sprintf("leader of %d", group), func() bool {
		for _, name := range among {
			if m := c.members[name]; m.rafts[group].State() == raft.Leader && m.rafts[group].VerifyLeader().Error() == nil {
				leader = m
				return true
			}
		}
		return false
	})
	return leader
}

func (c *testCluster) write(m *member, group uint32, lines ...string) {
	c.t.Helper()
	for _, line := range lines {
		if err := m.rafts[group].Apply([]byte(line), 10*time.Second).Error(); err != nil {
			c.t.Fatalf("writing to group %d at %s: %v", group, m.name, err)
		}
	}
}

// connected waits until all members have the leader's log and no messages are in flight. It must run in a synctest
// bubble.
func (c *testCluster) connected(leader *member, group uint32) {
	c.t.Helper()
	for _, name := range c.names {
		await(c.t, "the log at "+name, func() bool {
			last, _ := c.members[name].stores[group].LastIndex()
			return last == leader.rafts[group].LastIndex()
		})
	}
	<-time.After(time.Second)
}

// has waits until the named members have applied the given number of lines.
func (c *testCluster) has(group uint32, lines int, names ...string) {
	c.t.Helper()
	if names == nil {
		names = c.names
	}
	await(c.t, fmt.Sprintf("%d lines of group %d", lines, group), func() bool {
		for _, name := range names {
			if c.members[name].books[group].size() != lines {
				return false
			}
		}
		return true
	})
}
