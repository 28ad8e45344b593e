package cluster_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// mover is a patient who moves into and out of a search. In odd versions the name is the subject, and in even ones it is
// something else. One writer changes it, so its versions have a known order.
type mover struct {
	subject record.Subject
	// witness is in the same shard and another slot. alias is a merged record whose hits refer to the mover.
	witness, alias record.Subject
	// seen is the highest version in any response so far, and proposed the highest that may have been written.
	seen, proposed atomic.Uint64
}

func (m *mover) observe(version uint64) {
	for old := m.seen.Load(); old < version && !m.seen.CompareAndSwap(old, version); {
		old = m.seen.Load()
	}
}

func (m *mover) versionIn(v record.Reader) (uint64, error) {
	found, _, err := v.Get(PatientKey(m.subject))
	return found.Version, err
}

// move writes the next version, and reports whether it was acknowledged.
func (m *mover) move(ctx context.Context, n *cluster.Node, version uint64) bool {
	var id record.RequestID
	binary.LittleEndian.PutUint64(id[:], version)
	name := string(m.subject)
	if version%2 == 0 {
		name = "away"
	}
	m.proposed.Store(version)
	_, err := n.Update(ctx, m.subject, id, func(v record.Reader) (record.Mutation, error) {
		mutation, err := Put(m.subject, name, "leeds")(v)
		mutation.Request = id
		if err == nil {
			// The hit refers to another subject, so that checking the matches alone does not protect it.
			mutation.Writes[0].Document = index.Document{}.With(FieldName, name).With(FieldSelf, string(m.witness))
		}
		return mutation, err
	})
	return err == nil
}

// observations are the ways to learn a mover's version. Each returns a version that was current during the call.
func (m *mover) observations() map[string]func(context.Context, *cluster.Node) (uint64, error) {
	return map[string]func(context.Context, *cluster.Node) (uint64, error){
		"read": func(ctx context.Context, n *cluster.Node) (uint64, error) {
			v, err := n.View(prefetch.With(ctx, &prefetch.Hint{}), m.subject, base.Freshness{})
			if err != nil {
				return 0, err
			}
			defer v.Close()
			return m.versionIn(v)
		},
		"search":   func(ctx context.Context, n *cluster.Node) (uint64, error) { return m.search(ctx, n, m.subject) },
		"survivor": func(ctx context.Context, n *cluster.Node) (uint64, error) { return m.search(ctx, n, m.alias) },
		"rejection": func(ctx context.Context, n *cluster.Node) (version uint64, err error) {
			if n.Table().ShardOf(m.witness) != n.Table().ShardOf(m.subject) {
				return 0, errors.New("a split has separated them")
			}
			_, err = n.Update(ctx, m.witness, record.RequestID{}, func(v record.Reader) (_ record.Mutation, err error) {
				version, err = m.versionIn(v)
				return record.Mutation{}, err
			})
			return version, err
		},
	}
}

// search searches for a name. It returns the version of the hit or, without one, the lowest even version that does not
// contradict earlier responses. If that version cannot exist yet, it returns the one before, which is stale.
func (m *mover) search(ctx context.Context, n *cluster.Node, name record.Subject) (uint64, error) {
	before := m.seen.Load()
	q, _ := ParseQuery(fmt.Appendf(nil, "5 %d %s", FieldName, string(name)))
	found, err := n.Search(ctx, q, base.Freshness{})
	if err != nil {
		return 0, err
	}
	if len(found.Matches) == 0 {
		version := before + before%2
		if version > m.proposed.Load() {
			version -= 2
		}
		return version, nil
	}
	v, err := n.ViewAtSearch(ctx, found, m.subject)
	if err != nil {
		return 0, err
	}
	defer v.Close()
	version, err := m.versionIn(v)
	if at := found.Position.Of(v.Place.Shard); err == nil && v.Place.Index != at.Index && version <= before {
		return 0, nil // the search has skipped a write that preceded it
	}
	return version, err
}

// movingCluster runs clients on every node of three data centres while faults are injected.
type movingCluster struct {
	t       *testing.T
	centres *Centres
	change  func(*cluster.Config)
	nodes   []atomic.Pointer[cluster.Node]
	movers  []*mover
	checked atomic.Int64
}

// each runs fn until ctx is done, with a deadline for each call.
func (c *movingCluster) each(ctx context.Context, think time.Duration, fn func(context.Context)) {
	for ctx.Err() == nil {
		bounded, cancel := context.WithTimeout(ctx, time.Second)
		fn(bounded)
		cancel()
		ThinkTime(c.t, think)
	}
}

// write moves a patient again and again, through any node. After each acknowledgement every node observes the patient at
// once, while some of them cannot yet have learnt that the write is visible.
func (c *movingCluster) write(ctx context.Context, m *mover) {
	version := uint64(1)
	c.each(ctx, 100*time.Millisecond, func(ctx context.Context) {
		if !m.move(ctx, c.nodes[rand.IntN(len(c.nodes))].Load(), version) {
			return
		}
		m.observe(version)
		version++
		var observers sync.WaitGroup
		for i := range c.nodes {
			observers.Go(func() { c.observe(ctx, m, i) })
		}
		observers.Wait()
	})
}

// observe learns a mover's version through a node, in a random way. No response may be older than one that preceded its
// request.
func (c *movingCluster) observe(ctx context.Context, m *mover, node int) {
	for how, observe := range m.observations() {
		before := m.seen.Load()
		version, err := observe(ctx, c.nodes[node].Load())
		if err != nil {
			return
		}
		if version < before {
			c.t.Errorf("a %s through n%d shows version %d of %s after version %d", how, node+1, version, string(m.subject), before)
		}
		m.observe(version)
		c.checked.Add(1)
		return
	}
}

// load writes batches that are too large for searches to test.
func (c *movingCluster) load(ctx context.Context) {
	round := 0
	c.each(ctx, time.Second, func(ctx context.Context) {
		round++
		var batch []base.BatchTxn
		for i := range 1200 {
			subject := record.Subject(fmt.Sprint("bulk", round, "-", i))
			batch = append(batch, base.BatchTxn{Subject: subject, Rule: Put(subject, "bulk", "")})
		}
		c.nodes[0].Load().UpdateAll(ctx, batch)
	})
}

// switchLeases makes random nodes decline and accept leases, often within one lease.
func (c *movingCluster) switchLeases(ctx context.Context) {
	c.each(ctx, 150*time.Millisecond, func(context.Context) {
		c.nodes[rand.IntN(len(c.nodes))].Load().DeclineLeases(rand.IntN(2) == 0)
	})
}

// leader returns the node that leads a random data shard, counted from 0.
func (c *movingCluster) leader() (node int, id base.ShardID) {
	shards := c.nodes[0].Load().Table().Shards()[1:]
	id = shards[rand.IntN(len(shards))].ID
	for i := range c.nodes {
		if s := c.nodes[i].Load().Table().ShardByID(id); s != nil && s.LocalLeader() != nil {
			return i, id
		}
	}
	return 0, id
}

func (c *movingCluster) cut(node int) {
	restore := c.centres.Isolate(node)
	Pause(c.t, 2*time.Second)
	restore()
}

// kill stops a node without letting it tell the others, and starts it again.
func (c *movingCluster) kill(node int) {
	old := c.nodes[node].Load()
	restore := c.centres.Isolate(node)
	cluster.Kill(old)
	c.centres.Host(node).Reset()
	restore()
	config := NetworkConfig(c.t, filepath.Dir(old.Config().Dir), old.Config().NodeID, c.change)
	config.Network.Join = []string{c.nodes[(node+1)%len(c.nodes)].Load().Control().Connections.Gossip.Address()}
	c.nodes[node].Store(StartNode(c.t, config))
}

func (c *movingCluster) injectFaults(rounds int) {
	for round := range rounds {
		for _, fault := range []func(leader int, id base.ShardID){
			func(leader int, _ base.ShardID) { c.cut(leader) },
			func(leader int, id base.ShardID) {
				if r := c.nodes[leader].Load().Table().ShardByID(id).LocalLeader(); r != nil {
					_ = r.Transfer(c.t.Context(), "")
				}
			},
			func(leader int, _ base.ShardID) { c.kill((leader + round) % len(c.nodes)) },
			func(leader int, _ base.ShardID) { c.cut((leader + 1) % len(c.nodes)) },
		} {
			Pause(c.t, 3*time.Second)
			fault(c.leader())
		}
		if round == 0 {
			Settle(c.t, c.nodes[0].Load())
			Split(c.t, c.nodes[0].Load(), 1)
		}
	}
}

func (c *movingCluster) addMover(name string) {
	table := c.nodes[0].Load().Table()
	m := &mover{subject: record.Subject(name)}
	m.witness = subjectWhere("witness"+name, func(s record.Subject) bool { return s.Slot()^1 == m.subject.Slot() })
	m.alias = subjectWhere("alias"+name, func(s record.Subject) bool { return table.ShardOf(s) != table.ShardOf(m.subject) })
	Update(c.t, c.nodes[0].Load(), m.alias, record.RequestID{}, putMerged(m.alias, string(m.alias), m.subject))
	c.movers = append(c.movers, m)
}

// Patients move into and out of searches while every node reads and searches, through cuts, kills, transfers and a split.
func TestLeasedReadsAreCurrentThroughFaults(t *testing.T) {
	t.Parallel()
	for _, shape := range []struct {
		name          string
		nodes, voters int
		// If set, version is the newest cluster version that n2 supports.
		version        int
		bulk, switched bool
	}{
		{name: "one node in each", nodes: 3, voters: 3},
		{name: "two nodes in each", nodes: 6, voters: 3},
		{name: "five voters", nodes: 5, voters: 5},
		{name: "mixed releases", nodes: 4, voters: 3, version: versions.Oldest},
		{name: "leases declined at times", nodes: 3, voters: 3, version: versions.Oldest, switched: true},
		{name: "bulk load", nodes: 3, voters: 3, bulk: true},
	} {
		if testing.Short() && shape.name != "two nodes in each" {
			continue
		}
		RunSimulated(t, shape.name, func(t *testing.T) {
			c := &movingCluster{t: t, centres: NewCentres(t, shape.nodes), nodes: make([]atomic.Pointer[cluster.Node], shape.nodes)}
			c.change = func(config *cluster.Config) {
				c.centres.Configure(config)
				config.Shards, config.Voters = 2, shape.voters
				if config.NodeID == "n2" {
					config.MaxVersion = shape.version
				}
			}
			for i, n := range StartCluster(t, shape.nodes, c.change) {
				c.nodes[i].Store(n)
			}
			Settle(t, c.nodes[0].Load())
			for i := range 4 {
				c.addMover("mover" + strconv.Itoa(i))
			}
			ctx, stop := context.WithCancel(t.Context())
			var clients sync.WaitGroup
			defer clients.Wait()
			defer stop()
			for _, m := range c.movers {
				clients.Go(func() { c.write(ctx, m) })
			}
			for i := range c.nodes {
				clients.Go(func() {
					c.each(ctx, 30*time.Millisecond, func(ctx context.Context) { c.observe(ctx, c.movers[rand.IntN(len(c.movers))], i) })
				})
			}
			if shape.bulk {
				clients.Go(func() { c.load(ctx) })
			}
			if shape.switched {
				clients.Go(func() { c.switchLeases(ctx) })
			}
			c.injectFaults(testenv.Size(1, 2))
			for _, m := range c.movers {
				if m.seen.Load() < 10 {
					t.Errorf("%s moved only %d times", string(m.subject), m.seen.Load())
				}
			}
			t.Logf("checked %d responses", c.checked.Load())
		})
	}
}
