package cluster_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/lab/simnet"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// releasing is a cluster whose shard 1 is led from dc1. Each test delays one direction of one link, so that a replica is
// ahead of its leader or behind a release for long enough to be read.
type releasing struct {
	*farReader
	// ann is a subject of shard 1, at version 1.
	ann record.Subject
	// leader, near and far have the shard's replicas in dc1, dc2 and dc3.
	leader, near, far *cluster.Node
}

const (
	// lateBy delays a message by less than it takes to lose a lease or to move a leader.
	lateBy = 120 * time.Millisecond
	// released is when the leader has released a write from dc3, which the member receives 20 ms later.
	released = 45 * time.Millisecond
)

func startReleasing(t *testing.T, nodes int) *releasing {
	c := &releasing{farReader: startFarReader(t, nodes)}
	c.ann = c.inShard("ann", 1)
	c.leader, c.near, c.far = c.nodeIn("dc1", true), c.nodeIn("dc2", true), c.nodeIn("dc3", true)
	Update(t, c.leader, c.ann, record.RequestID{}, Put(c.ann, "ann", "leeds"))
	Pause(t, time.Second)
	return c
}

// nodeIn returns a data centre's node with or without a replica of the shard.
func (c *releasing) nodeIn(centre string, hasReplica bool) *cluster.Node {
	return c.nodes[slices.IndexFunc(c.nodes, func(n *cluster.Node) bool {
		return n.Config().DataCentre == centre && (c.replicaOn(n) != nil) == hasReplica
	})]
}

func (c *releasing) replicaOn(n *cluster.Node) *shard.Replica { return n.Table().ShardByID(1).Local() }

// delay delays what one node sends to another from now on.
func (c *releasing) delay(from, to *cluster.Node) {
	network := SimulatedHost(c.t).Network()
	link := network.Host(from.Config().Network.PeerAddress).To(network.Host(to.Config().Network.PeerAddress))
	c.t.Cleanup(link.Degrade(simnet.Conditions{Delay: lateBy}))
}

// move writes the next version of a subject through a node, and returns its position.
func (c *releasing) move(through *cluster.Node, subject record.Subject) base.Position {
	result, err := through.Update(c.t.Context(), subject, record.RequestID{}, Put(subject, "ann", "york"))
	if err != nil {
		c.t.Error(err)
	}
	return result.Position
}

// startMove is like move, but returns at once. The test ends after the write.
func (c *releasing) startMove(through *cluster.Node, subject record.Subject) {
	done := make(chan struct{})
	c.t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		_, _ = through.Update(c.t.Context(), subject, record.RequestID{}, Put(subject, "ann", "york"))
	}()
}

// overtakeLeader writes version 2 from dc3, whose acknowledgement is late. It returns while only dc3 shows the write.
func (c *releasing) overtakeLeader() base.Position {
	time.AfterFunc(10*time.Millisecond, func() { c.delay(c.far, c.leader) })
	at := c.move(c.far, c.ann)
	index := at.Of(1).Index
	if c.replicaOn(c.far).Visible.Load() < index || c.replicaOn(c.leader).Visible.Load() >= index {
		c.t.Fatal("dc3 is not ahead of the leader, so the test shows nothing")
	}
	return at
}

// expectMoved checks that a read through a node returns version 2 at its first attempt.
func (c *releasing) expectMoved(through *cluster.Node, f base.Freshness) {
	c.t.Helper()
	v, err := through.View(c.t.Context(), c.ann, f)
	NoError(c.t, err)
	c.expectBody(v, c.ann, "ann|york")
}

// decline makes a node read by barriers.
func (c *releasing) decline(n *cluster.Node) {
	n.DeclineLeases(true)
	Pause(c.t, time.Second)
}

func TestALeasedReadAtTheLeaderWaitsForARelease(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startReleasing(t, 3)
		c.overtakeLeader()
		bob := subjectWhere("bob", func(s record.Subject) bool {
			return c.leader.Table().ShardOf(s).ID == 1 && s.Slot() != c.ann.Slot()
		})
		c.startMove(c.leader, bob)
		Pause(t, 10*time.Millisecond)
		c.waits("a read beside a write that is not released", false, func() { Get(t, c.leader, bob, base.Freshness{}) })
		c.expectMoved(c.leader, base.Freshness{})
	})
}

func TestALeadersBarrierWaitsForARelease(t *testing.T) {
	for name, declines := range map[string]bool{"with a lease": false, "without a lease": true} {
		RunSimulated(t, name, func(t *testing.T) {
			c := startReleasing(t, 3)
			if declines {
				c.decline(c.leader)
			}
			index := c.overtakeLeader().Of(1).Index
			visible, err := c.leader.Table().ShardByID(1).VisibleNow(t.Context())
			if err != nil || visible < index {
				t.Errorf("the barrier returns %d, %v; want at least %d", visible, err, index)
			}
		})
	}
}

func TestAFollowersBarrierWaitsForARelease(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startReleasing(t, 3)
		c.decline(c.near)
		at := c.overtakeLeader()
		c.expectMoved(c.near, base.Freshness{Position: at})
	})
}

// The member lacks the entry and still has its lease, so no other replica may show it.
func TestAFollowerShowsNoEntryThatIsOnlyReleased(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startReleasing(t, 3)
		c.decline(c.near)
		c.delay(c.leader, c.far)
		c.startMove(c.far, c.ann)
		Pause(t, released)
		c.startMove(c.leader, c.inShard("bob", 1)) // its append lets dc2 apply the released entry
		c.expectMoved(c.near, base.Freshness{})
		c.expectMoved(c.far, base.Freshness{})
	})
}

func TestARejectionAtTheLeaderSeesARelease(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startReleasing(t, 3)
		c.overtakeLeader()
		_, err := c.leader.Update(t.Context(), c.ann, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			found, _, err := v.Get(PatientKey(c.ann))
			if err == nil && found.Version != 2 {
				err = errors.New("the rule rejects the version that was acknowledged")
			}
			return record.Mutation{}, err
		})
		NoError(t, err)
	})
}

func TestACutIncludesARelease(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startReleasing(t, 3)
		index := c.overtakeLeader().Of(1).Index
		gate := &c.replicaOn(c.leader).AsLeader.Gate
		_, cut, err := gate.HoldVisible(7)
		NoError(t, err)
		if cut < index {
			t.Errorf("the cut at %d omits the acknowledged entry %d", cut, index)
		}
		began := time.Now()
		c.expectMoved(c.leader, base.Freshness{})
		if took := time.Since(began); took > lateBy+10*time.Millisecond {
			t.Errorf("a read of what the cut includes waits %v for the hold", took)
		}
	})
}

func TestNothingIsReleasedDuringAHold(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startReleasing(t, 3)
		gate := &c.replicaOn(c.leader).AsLeader.Gate
		_, cut, err := gate.HoldVisible(7)
		NoError(t, err)
		c.startMove(c.far, c.ann)
		Pause(t, shard.MaxHold/2)
		if shown := c.replicaOn(c.far).Visible.Load(); shown > cut {
			t.Errorf("dc3 shows entry %d during a hold at %d", shown, cut)
		}
	})
}

func TestAReleaseWaitsForTheOtherHolders(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startReleasing(t, 3)
		c.delay(c.leader, c.far)
		c.move(c.near, c.ann)
		c.expectMoved(c.far, base.Freshness{})
	})
}

// The response overtakes the entry, because it goes to another node than the member.
func TestAWriterWaitsForItsMember(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startReleasing(t, 6)
		writer := c.nodeIn("dc3", false)
		c.move(writer, c.inShard("cy", 1)) // without a replica, it learns of the leader from its first write
		began := time.Now()
		c.move(writer, c.inShard("bob", 1))
		if took := time.Since(began); took > 66*time.Millisecond {
			t.Fatalf("a write beside the member takes %v, so it was not released", took)
		}
		Pause(t, time.Second)
		c.delay(c.leader, c.far)
		c.move(writer, c.ann)
		c.expectMoved(c.far, base.Freshness{})
	})
}

func TestAViewOfSomeKeysWaitsOnlyForThem(t *testing.T) {
	eachLayout(t, func(f *farReader, id base.ShardID) {
		ann := f.inShard("ann", id)
		letter := record.Key{Subject: ann, Table: record.Messages, Rest: "1"}
		open := func(key record.Key) *cluster.View {
			hint := &prefetch.Hint{Keys: []record.Key{key}, OnlyKeys: true}
			v, err := f.reader.View(prefetch.With(f.t.Context(), hint), ann, base.Freshness{})
			NoError(f.t, err)
			return v
		}
		f.write(ann, Put(ann, "ann", "leeds"))
		f.waits("a view of another record", false, func() {
			v := open(letter)
			defer v.Close()
			_, _, err := v.Get(letter)
			NoError(f.t, err)
			if _, _, err := v.Get(PatientKey(ann)); !errors.Is(err, base.ErrUnavailable) {
				f.t.Errorf("reading the record that is being written: got %v, want a rejection", err)
			}
		})
		f.waits("a view of that record", true, func() { f.expectBody(open(PatientKey(ann)), ann, "ann|leeds") })
	})
}
