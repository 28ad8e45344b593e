package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus"
	"vertebra/lab/wan"
)

var _ consensus.TermPeers = (*Node)(nil)

// memoryLog is an in-memory consensus.Log.
type memoryLog struct {
	fsync   time.Duration // how long an append takes
	mu      sync.Mutex
	entries map[uint64][]byte
	stable  map[string][]byte
}

func (l *memoryLog) Append(first uint64, entries [][]byte) error {
	<-time.After(l.fsync)
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, e := range entries {
		l.entries[first+uint64(i)] = bytes.Clone(e)
	}
	return nil
}

func (l *memoryLog) Get(index uint64) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(l.entries[index]), nil
}

func (l *memoryLog) Bounds() (first, last uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.entries {
		if first == 0 || i < first {
			first = i
		}
		last = max(last, i)
	}
	return first, last, nil
}

func (*memoryLog) FreeDeleted(context.Context, uint64) error { return nil }

func (l *memoryLog) DeleteRange(first, last uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := first; i <= last; i++ {
		delete(l.entries, i)
	}
	return nil
}

func (l *memoryLog) SetStable(key string, value []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stable[key] = bytes.Clone(value)
	return nil
}

func (l *memoryLog) SetStables(values map[string][]byte) error {
	for key, value := range values {
		_ = l.SetStable(key, value)
	}
	return nil
}

func (l *memoryLog) SetStableNoSync(key string, value []byte) error { return l.SetStable(key, value) }

func (l *memoryLog) Stable(key string) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(l.stable[key]), nil
}

// tally counts payloads. Its snapshot is its count.
type tally struct {
	mu       sync.Mutex
	count    uint64
	applied  uint64
	term     uint64
	restores int
}

func (m *tally) Apply(entries []consensus.Entry) ([][]any, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	results := make([][]any, len(entries))
	for i, e := range entries {
		for range e.Payloads {
			m.count++
			results[i] = append(results[i], m.count)
		}
		m.applied, m.term = e.Index, e.Term
	}
	return results, nil
}

func (m *tally) AppliedIndex() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applied
}

func (m *tally) AppliedTerm() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.term
}

func (m *tally) Flush() error { return nil }

func (m *tally) SnapshotMeta() ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return fmt.Appendf(nil, "%d %d %d", m.count, m.applied, m.term), nil
}

func (m *tally) Restore(meta []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.restores++
	_, err := fmt.Sscan(string(meta), &m.count, &m.applied, &m.term)
	return err
}

// shards runs consensus groups on the members of a test cluster.
type shards struct {
	*testCluster
	limits consensus.Limits
	commit time.Duration // CommitTimeout; 0: the default
	fsync  time.Duration
	halts  func() // pauses raft briefly

	mu       sync.Mutex
	groups   map[replicaName]*consensus.Group
	machines map[replicaName]*tally
}

type replicaName struct {
	member string
	shard  uint32
}

// newShards opens the members. Call open to start the groups.
func newShards(c *testCluster) *shards {
	s := &shards{testCluster: c, groups: map[replicaName]*consensus.Group{}, machines: map[replicaName]*tally{}}
	change := c.change
	c.change = func(conf *Config) {
		if change != nil {
			change(conf)
		}
		name := conf.Self.Node
		conf.Term = func(shard uint32) (uint64, bool) {
			if g := s.at(name, shard); g != nil {
				return g.Term(), true
			}
			return 0, false
		}
		conf.WhileFollowing = func(shard uint32, term uint64, do func()) bool {
			g := s.at(name, shard)
			return g != nil && g.WhileFollowing(term, do)
		}
	}
	for _, name := range c.names {
		c.open(name)
	}
	return s
}

// start opens a member's replica of a shard; without bootstrap it waits to be added.
func (s *shards) start(name string, shard uint32, bootstrap []raft.Server) {
	s.t.Helper()
	node := s.members[name].node
	handle, err := node.Group(shard)
	if err != nil {
		s.t.Fatal(err)
	}
	machine := &tally{}
	g, err := consensus.Open(consensus.Config{
		Group: shard, ServerID: string(peerOf(name).ServerID()), Address: name, Machine: machine, Transport: halting{handle, s.halts},
		Log:       &memoryLog{entries: map[uint64][]byte{}, stable: map[string][]byte{}, fsync: s.fsync},
		Bootstrap: bootstrap, Peers: node, Limits: s.limits, CommitTimeout: s.commit,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groups[replicaName{name, shard}], s.machines[replicaName{name, shard}] = g, machine
}

func (s *shards) at(name string, shard uint32) *consensus.Group {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.groups[replicaName{name, shard}]
}

// leads waits for a leader of a shard among some members.
func (s *shards) leads(shard uint32, among ...string) (leader string) {
	s.t.Helper()
	await(s.t, fmt.Sprintf("leader of shard %d", shard), func() bool {
		for _, name := range among {
			if g := s.at(name, shard); g.IsLeader() && g.Leadership.Established() {
				leader = name
				return true
			}
		}
		return false
	})
	return leader
}

func (s *shards) propose(name string, shard uint32) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if _, err := s.at(name, shard).Propose(ctx, consensus.Proposal{Payload: []byte("x")}); err != nil {
		s.t.Fatalf("shard %d at %s: %v", shard, name, err)
	}
}

// catchUp waits until the named members reach the leader's applied index.
func (s *shards) catchUp(shard uint32, leader string, names ...string) {
	s.t.Helper()
	applied := s.at(leader, shard).AppliedIndex()
	for _, name := range names {
		await(s.t, "what "+leader+" has at "+name, func() bool { return s.at(name, shard).AppliedIndex() >= applied })
	}
}

// end closes the groups and then the members.
func (s *shards) end() {
	s.mu.Lock()
	groups := maps.Clone(s.groups) // a closing group may still receive term queries
	s.mu.Unlock()
	for key, g := range groups {
		if err := g.Close(context.Background()); err != nil {
			s.t.Errorf("closing %v: %v", key, err)
		}
	}
	s.close()
}

// TestShardsOverTheTransport runs consensus groups over one transport, including leadership confirmation and snapshots.
func TestShardsOverTheTransport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 4
		c := newTestCluster(t, "a", "b", "c")
		network := c.overWAN(wan.Conditions{Delay: 10 * time.Millisecond})
		s := newShards(c)
		defer s.end()
		for shard := range uint32(count) {
			for _, name := range c.names {
				s.start(name, shard, c.servers())
			}
		}
		for shard := range uint32(count) {
			leader := s.leads(shard, c.names...)
			s.propose(leader, shard)
			start := time.Now()
			if term, err := s.at(leader, shard).Leadership.ConfirmLeadership(t.Context()); err != nil || term != s.at(leader, shard).Term() {
				t.Errorf("proof of shard %d: %d, %v", shard, term, err)
			}
			if took := time.Since(start); took > 25*time.Millisecond {
				t.Errorf("a proof took %v at a round trip of 20ms", took)
			}
		}
		// The partitioned leader cannot confirm leadership, the majority can, and the group recovers afterwards.
		old := s.leads(0, c.names...)
		rest := c.others(old)
		network.Partition(wan.Drop, []string{old}, rest)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := s.at(old, 0).Leadership.ConfirmLeadership(ctx); !errors.Is(err, consensus.ErrNotConfirmed) && !errors.Is(err, consensus.ErrNotLeader) {
			t.Errorf("a proof without a majority: %v", err)
		}
		leader := s.leads(0, rest...)
		s.propose(leader, 0)
		network.Partition(wan.Intact, []string{old}, rest)
		s.catchUp(0, leader, old)
	})
}

// A new replica waits to be added as a learner, catches up from a snapshot, is promoted, and finally leads alone after
// the others are removed.
func TestAReplicaMovesOverTheTransport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "a", "b", "c", "d")
		c.overWAN(wan.Conditions{Delay: 5 * time.Millisecond})
		s := newShards(c)
		defer s.end()
		s.limits = consensus.Limits{SnapshotEntries: 20, TrailingEntries: 5}
		for _, name := range c.names[:3] {
			s.start(name, 1, c.servers()[:3])
		}
		s.start("d", 1, nil)
		leader := s.leads(1, "a", "b", "c")
		for range 60 {
			s.propose(leader, 1)
		}
		<-time.After(10 * time.Second) // d knows no voters: it must not stand for election
		if m := s.at("d", 1).Membership.Members(); m.Index != 0 || len(m.Servers) != 0 || s.at("d", 1).Term() != 0 {
			t.Errorf("before anybody added it d has %+v in term %d", m, s.at("d", 1).Term())
		}
		at := s.at(leader, 1)
		change := func(what string, err error) {
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
		}
		d := string(peerOf("d").ServerID())
		change("adding a learner", at.Membership.AddNonvoter(t.Context(), d, "d", 0))
		s.catchUp(1, leader, "d")
		moved := replicaName{"d", 1}
		if s.machines[moved].restores != 1 {
			t.Errorf("d came by %d snapshots", s.machines[moved].restores)
		}
		s.is(1, "d", 3)
		change("promoting", at.Membership.AddVoter(t.Context(), d, "d", 0))
		s.is(1, "d", 4)
		rest := slices.DeleteFunc([]string{"a", "b", "c"}, func(name string) bool { return name == leader })
		change("demoting", at.Membership.Demote(t.Context(), string(peerOf(rest[0]).ServerID()), 0))
		s.is(1, rest[0], 3)
		change("removing a voter", at.Membership.RemoveServer(t.Context(), string(peerOf(rest[1]).ServerID()), 0))
		change("removing a learner", at.Membership.RemoveServer(t.Context(), string(peerOf(rest[0]).ServerID()), 0))
		s.is(1, "d", 2)
		s.propose(leader, 1)
		change("removing the leader", at.Membership.RemoveServer(t.Context(), string(peerOf(leader).ServerID()), 0))
		s.leads(1, "d")
		s.propose("d", 1)
		s.is(1, "d", 1)
		// The count includes both restored and replicated payloads.
		if m := s.machines[moved]; m.count != 62 {
			t.Errorf("d counts %d", m.count)
		}
	})
}

// is waits until a member has a committed configuration with the given number of voters.
func (s *shards) is(shard uint32, name string, voters int) {
	s.t.Helper()
	await(s.t, fmt.Sprintf("%d voters at %s", voters, name), func() bool {
		ids, index := s.at(name, shard).Membership.Voters()
		m := s.at(name, shard).Membership.Members()
		return len(ids) == voters && m.Committed && m.Index == index
	})
}
