package cluster_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/lease"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// cutHolder is a cluster without delays, so that a whole operation fits into one lease. Node n1 leads both shards.
type cutHolder struct {
	*Centres
	t       *testing.T
	nodes   []*cluster.Node
	clocks  []*simnet.Clock
	change  func(*cluster.Config)
	onPoint atomic.Pointer[faultpoint.Hook]
	// subjects has one subject in each half of each shard.
	subjects []record.Subject
}

func startCutHolder(t *testing.T, nodes int, change func(*cluster.Config)) *cutHolder {
	c := &cutHolder{Centres: NewCentres(t, nodes), t: t}
	for i := range nodes {
		c.clocks = append(c.clocks, simnet.NewClock())
		for j := range nodes {
			link := c.Host(i).To(c.Host(j))
			link.Degrade(simnet.Conditions{Delay: -link.Delay})
		}
	}
	c.change = func(config *cluster.Config) {
		c.Configure(config)
		config.Shards, config.DataCentre, config.Clock = 2, "dc"+config.NodeID[1:], c.clocks[config.NodeID[1]-'1']
		config.OnFaultPoint = func(p faultpoint.Point) {
			if hook := c.onPoint.Load(); hook != nil {
				(*hook)(p)
			}
		}
		if change != nil {
			change(config)
		}
	}
	c.nodes = StartCluster(t, nodes, c.change)
	Settle(t, c.nodes[0])
	for quarter := range record.Slot(4) {
		subject := subjectWhere("ann", func(s record.Subject) bool { return s.Slot()/(record.Slots/4) == quarter })
		Update(t, c.nodes[0], subject, record.RequestID{}, Put(subject, "old", "leeds"))
		c.subjects = append(c.subjects, subject)
	}
	for id := range base.ShardID(3) {
		PinLeader(t, c.nodes, id, "n1")
	}
	return c
}

func (c *cutHolder) replica(node int) *shard.Replica {
	return c.nodes[node].Table().ShardByID(1).Local()
}

// renew gives a node new leases.
func (c *cutHolder) renew(node int) {
	Find(c.t, c.nodes[node], FieldName, "nobody", 1)
	c.replica(node).Lease.Renew()
	Pause(c.t, time.Millisecond)
	for _, s := range c.nodes[node].Table().Shards()[1:] {
		if !s.Local().Lease.IsValid() {
			c.t.Error("the node has no lease, so the test shows nothing")
		}
	}
}

// contactFollowers writes to the first shard, so that the election timeouts of its followers begin now.
func (c *cutHolder) contactFollowers() {
	bob := subjectWhere("bob", func(s record.Subject) bool { return s.Slot() < record.Slots/2 })
	Update(c.t, c.nodes[0], bob, record.RequestID{}, Put(bob, "old", "leeds"))
	Pause(c.t, time.Millisecond)
}

// cut isolates a node that has just received new leases.
func (c *cutHolder) cut(node int) {
	c.renew(node)
	c.t.Cleanup(c.Isolate(node))
}

// cutAt cuts a node off just before the entry that splits or freezes a shard is proposed, and waits until n1 applies it.
func (c *cutHolder) cutAt(node int, begin func()) {
	reached := make(chan struct{})
	once := sync.OnceFunc(func() {
		c.cut(node)
		close(reached)
	})
	c.onPoint.Store(new(faultpoint.Hook(func(p faultpoint.Point) {
		if p == faultpoint.OutboxDrained {
			once()
		}
	})))
	begin()
	<-reached
	Pause(c.t, 10*time.Millisecond)
}

// elect makes a node the leader of the first shard.
func (c *cutHolder) elect(node int) {
	r := c.replica(node)
	for range 100 {
		_ = r.Group().Membership.TriggerElection(c.t.Context(), r.Server)
		Pause(c.t, 20*time.Millisecond)
		if r.Established() {
			return
		}
	}
}

// restart kills a node and starts it again at the same address, where it joins through member.
func (c *cutHolder) restart(node, member int, leases bool) {
	old := c.nodes[node].Config()
	c.Host(node).Reset()
	cluster.Kill(c.nodes[node])
	config := NetworkConfig(c.t, filepath.Dir(old.Dir), old.NodeID, c.change)
	_ = config.Network.Peer.Close()
	config.Network.PeerAddress = old.Network.PeerAddress
	config.Network.Peer = c.Host(node).Listen(int(netip.MustParseAddrPort(old.Network.PeerAddress).Port()))
	config.ReadLeases, config.Network.Join = leases, []string{c.nodes[member].Control().Connections.Gossip.Address()}
	// Only its peers dial. If both ends dial at the same instant, the connection may break during the election.
	config.Network.Dial = func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
	n, err := cluster.Start(c.t.Context(), config)
	NoError(c.t, err)
	c.t.Cleanup(func() { _ = n.Close() })
	c.nodes[node] = n
	c.awaitConnection(node, member)
}

// awaitConnection waits until a restarted node is connected to a peer, which would lose an election before that.
func (c *cutHolder) awaitConnection(node, peer int) {
	for range 1000 {
		if c.nodes[node].Control().Connections.Transport.Contact(raft.ServerID(c.replica(peer).Server)).Known {
			Pause(c.t, time.Millisecond) // the other end completes the handshake
			return
		}
		Pause(c.t, time.Millisecond)
	}
	c.t.Fatal("the nodes did not connect")
}

// check writes each subject through one node, and reads it through another as soon as the write is acknowledged.
func (c *cutHolder) check(writer, holder int) {
	isRecent := func(p lease.Promise) bool { return c.clocks[holder].Now().Sub(p.Asked.Own) < lease.HolderDuration }
	if !slices.ContainsFunc(c.replica(holder).Lease.Promises(), isRecent) {
		c.t.Fatal("the lease is over, so the test shows nothing")
	}
	var clients sync.WaitGroup
	for _, subject := range c.subjects {
		clients.Go(func() {
			Update(c.t, c.nodes[writer], subject, record.RequestID{}, Put(subject, string(subject), "york"))
			c.read(holder, subject)
		})
	}
	clients.Wait()
}

// read fails the test if a node responds without the subject's second version. It accepts an error.
func (c *cutHolder) read(node int, subject record.Subject) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Millisecond)
	defer cancel()
	if v, err := c.nodes[node].View(ctx, subject, base.Freshness{}); err == nil {
		if found, _, err := v.Get(PatientKey(subject)); err == nil && found.Version < 2 {
			c.t.Errorf("stale read of %s", string(subject))
		}
		v.Close()
	}
	q, _ := ParseQuery(fmt.Appendf(nil, "5 %d %s", FieldName, string(subject)))
	if found, err := c.nodes[node].Search(ctx, q, base.Freshness{}); err == nil && len(found.Matches) == 0 {
		c.t.Errorf("stale search for %s", string(subject))
	}
}

// Each scenario ends while an isolated node still has a valid lease.
func TestACutHolderServesNothingStale(t *testing.T) {
	t.Parallel()
	run := func(name string, nodes int, change func(*cluster.Config), test func(*cutHolder)) {
		if !testenv.Long() && name != "removal" && name != "split" && !strings.HasPrefix(name, "restart") {
			return
		}
		RunSimulated(t, name, func(t *testing.T) { test(startCutHolder(t, nodes, change)) })
	}
	run("former leader", 3, nil, func(c *cutHolder) {
		c.cut(0)
		c.elect(1)
		c.check(1, 0)
	})
	run("two elections", 3, nil, func(c *cutHolder) {
		c.cut(2)
		c.elect(1)
		c.elect(0)
		c.check(0, 2)
	})
	run("five voters", 5, func(c *cluster.Config) { c.Voters = 5 }, func(c *cutHolder) {
		c.cut(2)
		c.cut(0)
		c.elect(1)
		c.check(1, 2)
	})
	run("non-voter", 4, func(c *cluster.Config) { c.ReadingCentres = []string{"dc4"} }, func(c *cutHolder) {
		c.cut(3)
		c.elect(1)
		c.check(1, 3)
	})
	run("removal", 3, nil, func(c *cutHolder) {
		c.cut(2)
		NoError(c.t, c.replica(0).Group().Membership.RemoveServer(c.t.Context(), c.replica(2).Server, 0))
		c.elect(1)
		c.check(1, 2)
	})
	run("restart of the only voter that heard the holder", 3, nil, func(c *cutHolder) {
		c.t.Cleanup(c.Host(2).To(c.Host(1)).Degrade(simnet.Conditions{Cut: true}))
		Pause(c.t, time.Second)
		c.cut(2)
		c.restart(0, 1, true)
		c.elect(1)
		c.check(1, 2)
	})
	run("restart of the leader's only witness, without leases", 3, nil, func(c *cutHolder) {
		// The promise of n3 must end before its election timeout does, because a candidate cannot be made to stand again.
		c.contactFollowers()
		c.t.Cleanup(c.Host(0).To(c.Host(2)).Degrade(simnet.Conditions{Cut: true}))
		Pause(c.t, 500*time.Millisecond)
		c.cut(0)
		c.restart(1, 2, false)
		c.elect(2)
		c.check(2, 0)
	})
	run("split", 3, nil, func(c *cutHolder) {
		c.cutAt(2, func() { BeginSplit(c.t, c.nodes[0], 1) })
		c.check(0, 2)
	})
	run("merge", 3, nil, func(c *cutHolder) {
		c.cutAt(2, func() { BeginMerge(c.t, c.nodes[0], 1, 2) })
		c.check(0, 2)
	})
	run("split that is logged and not applied", 3, nil, func(c *cutHolder) {
		resume, split := make(chan func(), 1), make(chan struct{})
		c.onPoint.Store(new(faultpoint.Hook(func(p faultpoint.Point) {
			switch p {
			case faultpoint.SplitReady:
				c.renew(2)
				resume <- c.replica(2).StallApply()
			case faultpoint.SplitCommitted:
				c.t.Cleanup(c.Isolate(2))
				close(split)
			}
		})))
		BeginSplit(c.t, c.nodes[0], 1)
		defer (<-resume)()
		<-split
		Pause(c.t, 50*time.Millisecond) // the new shard elects its leader
		c.check(0, 2)
	})
	run("overflow", 3, nil, func(c *cutHolder) {
		c.renew(2)
		defer c.replica(2).StallApply()()
		ann, bob := c.subjects[0], c.subjects[1]
		Update(c.t, c.nodes[0], ann, record.RequestID{}, Put(ann, string(ann), "york"))
		for i := range 24 {
			body := make([]byte, 800<<10)
			_, _ = rand.Read(body)
			Update(c.t, c.nodes[0], bob, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: PatientKey(bob), Version: uint64(i + 2), Body: body}}}, nil
			})
		}
		c.read(2, ann)
	})
	run("suspended machine", 3, nil, func(c *cutHolder) {
		c.cut(2)
		defer c.clocks[2].RunFast(-0.99)() // the monotonic clock nearly stops
		Pause(c.t, time.Second)
		c.clocks[2].Shift(time.Second)
		c.check(0, 2)
	})
	run("slow clock that is set back", 3, nil, func(c *cutHolder) {
		c.cut(2)
		defer c.clocks[2].RunFast(-0.3)()
		c.clocks[2].Shift(-time.Minute)
		c.check(0, 2)
	})
}
