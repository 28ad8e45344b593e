package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/health"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard/readtrace"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

var sickFor = flag.Duration("sick-for", 30*time.Second, "how long the tests of sick data centres measure each fault")

// sickCluster is three data centres, counted from 0, whose leaders have gathered in the first.
type sickCluster struct {
	*Centres
	t      *testing.T
	nodes  []*cluster.Node
	disks  []*labdisk.Disk
	clocks [3]PausableClock
}

// noCentre stands for none of the data centres.
const noCentre = -1

func startSickCluster(t *testing.T, count int, changes ...func(*cluster.Config)) *sickCluster {
	c := &sickCluster{Centres: NewCentres(t, count), t: t}
	for range count {
		c.disks = append(c.disks, labdisk.New(nil, nil))
	}
	c.nodes = StartCluster(t, count, append(changes, c.Configure, TwoShards, func(config *cluster.Config) {
		i := config.NodeID[1] - '1'
		config.FS, config.Clock = c.disks[i].FS, &c.clocks[i%3]
	})...)
	Settle(t, c.nodes[0])
	c.awaitHealth()
	return c
}

// awaitHealth offers load until the first data centre leads, no read waits and the status has no note.
func (c *sickCluster) awaitHealth() {
	c.t.Helper()
	Until(c.t, "the leaders and leases are in place", func() bool {
		waited := c.offer(5*time.Second, noCentre).waited.Load()
		s := CurrentStatus(c.t, c.nodes[0])
		misplaced := slices.ContainsFunc(s.Shards, func(of placement.ShardStatus) bool {
			leader, _ := s.Node(of.Leader)
			return of.Leader != of.Preferred || of.ID != 0 && leader.DataCentre != "dc1"
		})
		return waited == 0 && !misplaced && len(s.Problems) == 0
	})
}

// clientCounts counts the requests of clients.
type clientCounts struct{ reads, waited, writes, slowWrites, failed atomic.Int64 }

// offer sends reads and writes to every node, without retries. It counts those outside the sick data centre.
func (c *sickCluster) offer(d time.Duration, sick int) *clientCounts {
	healthy, end := new(clientCounts), time.Now().Add(d)
	var clients sync.WaitGroup
	for time.Now().Before(end) {
		i, counts := rand.N(len(c.nodes)), healthy
		if i%3 == sick {
			counts = new(clientCounts)
		}
		request := c.read
		if rand.N(5) == 0 {
			request = c.write
		}
		clients.Go(func() {
			if request(c.nodes[i], counts) != nil {
				counts.failed.Add(1)
			}
		})
		ThinkTime(c.t, 50*time.Millisecond)
	}
	clients.Wait()
	return healthy
}

func (c *sickCluster) read(n *cluster.Node, counts *clientCounts) error {
	trace := readtrace.New(c.t.Context())
	v, err := n.View(trace, record.Subject(fmt.Sprint("r", rand.N(1000))), base.Freshness{})
	if err != nil {
		return err
	}
	v.Close()
	counts.reads.Add(1)
	if trace.Has(readtrace.Waited) {
		counts.waited.Add(1)
	}
	return nil
}

func (c *sickCluster) write(n *cluster.Node, counts *clientCounts) error {
	subject, began := record.Subject(fmt.Sprint("w", rand.Uint32())), time.Now()
	_, err := n.Update(c.t.Context(), subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{Writes: []record.Write{{Key: PatientKey(subject), Version: 1, Body: []byte("x")}}}, nil
	})
	counts.writes.Add(1)
	if time.Since(began) > 200*time.Millisecond {
		counts.slowWrites.Add(1)
	}
	return err
}

// together returns a function that calls all the given ones.
func together(all ...func()) func() {
	return func() {
		for _, f := range all {
			f()
		}
	}
}

// between degrades the links between two data centres. A loss costs a round trip.
func (c *sickCluster) between(a, b int, conditions simnet.Conditions) (restore func()) {
	if conditions.Loss > 0 {
		conditions.Recovery = RoundTrip(a, b)
	}
	var links []func()
	for i := a; i < len(c.nodes); i += 3 {
		for j := b; j < len(c.nodes); j += 3 {
			links = append(links, c.Host(i).To(c.Host(j)).Degrade(conditions), c.Host(j).To(c.Host(i)).Degrade(conditions))
		}
	}
	return together(links...)
}

// around degrades the links between a data centre and the others.
func (c *sickCluster) around(centre int, conditions simnet.Conditions) (restore func()) {
	return together(c.between(centre, (centre+1)%3, conditions), c.between(centre, (centre+2)%3, conditions))
}

// pausing stops the traffic and the timers of a data centre for a part of each period.
func (c *sickCluster) pausing(centre int, lasts, period time.Duration) (restore func()) {
	return simnet.Repeat(lasts, period, func() func() {
		c.clocks[centre].Pause(lasts)
		return c.around(centre, simnet.Conditions{Cut: true})
	})
}

// slowDisks delays the syncs in a data centre.
func (c *sickCluster) slowDisks(centre int, delay time.Duration) (restore func()) {
	set := func(faults diskfault.Faults) {
		for i := centre; i < len(c.nodes); i += 3 {
			NoError(c.t, c.disks[i].Set(faults))
		}
	}
	set(diskfault.Faults{FsyncDelay: diskfault.Duration(delay)})
	return func() { set(diskfault.Faults{}) }
}

// unsteady returns the nodes that the status marks.
func (c *sickCluster) unsteady(from int) (nodes []int) {
	for i, n := range CurrentStatus(c.t, c.nodes[from]).Nodes {
		if n.Unsteady != "" {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// sickness is a lasting fault.
type sickness struct {
	// centre is the sick data centre, and blamed lists those whose nodes the status must mark.
	centre int
	blamed []int
	// distant means that the healthy data centres are too far apart for leases.
	distant bool
	begin   func(*sickCluster) (restore func())
}

func sicknesses() map[string]sickness {
	const ms = time.Millisecond
	cut := simnet.Conditions{Cut: true}
	return map[string]sickness{
		"leader detour": {centre: 0, begin: func(c *sickCluster) func() {
			return c.around(0, simnet.Conditions{Delay: 100 * ms})
		}},
		"leader loss": {centre: 0, blamed: []int{0}, begin: func(c *sickCluster) func() {
			return c.around(0, simnet.Conditions{Loss: 0.05})
		}},
		"leader flaps": {centre: 0, blamed: []int{0}, begin: func(c *sickCluster) func() {
			return simnet.Repeat(3*time.Second, 15*time.Second, func() func() { return c.around(0, cut) })
		}},
		"link flaps": {centre: noCentre, blamed: []int{0, 1}, begin: func(c *sickCluster) func() {
			return simnet.Repeat(4*time.Second, 8*time.Second, func() func() { return c.between(0, 1, cut) })
		}},
		"leader stutters": {centre: 0, blamed: []int{0}, begin: func(c *sickCluster) func() {
			return c.pausing(0, 350*ms, 5*time.Second)
		}},
		"follower pauses": {centre: 2, blamed: []int{2}, begin: func(c *sickCluster) func() {
			return c.pausing(2, 600*ms, 3*time.Second)
		}},
		"follower disk": {centre: 2, blamed: []int{2}, begin: func(c *sickCluster) func() {
			return c.slowDisks(2, 150*ms)
		}},
		"distant survivors": {centre: 0, distant: true, begin: func(c *sickCluster) func() {
			return together(c.around(0, cut), c.between(1, 2, simnet.Conditions{Delay: 115 * ms}))
		}},
	}
}

func TestSickCentreDoesNotSlowTheOthers(t *testing.T) {
	t.Parallel()
	for name, s := range sicknesses() {
		if !testenv.Long() && name != "leader flaps" {
			continue
		}
		for count := 3; count <= testenv.Size(3, 6); count += 3 {
			RunSimulated(t, fmt.Sprint(name, " of ", count), func(t *testing.T) { startSickCluster(t, count).check(s) })
		}
	}
}

// check measures the healthy data centres from a minute after a fault begins, and then awaits the recovery.
func (c *sickCluster) check(s sickness) {
	t, observer := c.t, (s.centre+1)%3
	restore := s.begin(c)
	defer restore()
	c.offer(time.Minute, s.centre)
	before := Tenures(c.nodes)
	counts := c.offer(*sickFor, s.centre)
	reads, waited := counts.reads.Load(), counts.waited.Load()
	writes, slow := counts.writes.Load(), counts.slowWrites.Load()
	t.Logf("%d requests fail, %d of %d reads wait, and %d of %d writes are slow",
		counts.failed.Load(), waited, reads, slow, writes)
	if counts.failed.Load() > 0 || !s.distant && (100*waited > reads || 25*slow > writes) {
		t.Error("the healthy data centres are affected")
	}
	for id, after := range Tenures(c.nodes) {
		if after.Term > before[id].Term+1 {
			t.Errorf("the leader of shard %d was %v, and is %v", id, before[id], after)
		}
	}
	blamed := map[int]bool{}
	for _, node := range c.unsteady(observer) {
		blamed[node%3] = true
	}
	if !slices.Equal(slices.Sorted(maps.Keys(blamed)), s.blamed) {
		t.Errorf("want the data centres %v marked:\n%s", s.blamed, CurrentStatus(t, c.nodes[observer]).Text())
	}
	restore()
	c.awaitHealth()
}

func TestSharedFaultsMarkNoNode(t *testing.T) {
	if testing.Short() {
		t.Skip("it simulates minutes of load")
	}
	t.Parallel()
	for name, conditions := range map[string]simnet.Conditions{
		"slight loss": {Loss: 0.005},
		"jitter":      {Jitter: 30 * time.Millisecond},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			c := startSickCluster(t, 3)
			before := Tenures(c.nodes)
			defer together(c.around(0, conditions), c.between(1, 2, conditions))()
			for end := time.Now().Add(2 * *sickFor); time.Now().Before(end); {
				c.offer(20*time.Second, noCentre)
				if len(c.unsteady(0)) > 0 {
					t.Fatal(CurrentStatus(t, c.nodes[0]).Text())
				}
			}
			if after := Tenures(c.nodes); conditions.Jitter == 0 && !maps.Equal(before, after) { // jitter adds distance
				t.Errorf("the leaders %v became %v", before, after)
			}
		})
	}
}

// Writes need the faster of the two followers, but must not wait for the other.
func TestWritesContinueIfAllFollowersAreSlow(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startSickCluster(t, 3)
		defer together(c.slowDisks(1, 150*time.Millisecond), c.slowDisks(2, 900*time.Millisecond))()
		c.checkWritesAreBounded(100)
	})
}

// A replica that applies nothing soon stores nothing either, while its node remains steady.
func TestStuckShardOnASteadyPeerLosesItsLease(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startSickCluster(t, 3, func(config *cluster.Config) {
			const never = time.Hour
			cluster.SetLatencyThresholds(config, health.LatencyThresholds{Append: never, Apply: never, Stalled: never})
		})
		stuck, other := c.nodes[2].Table().ShardByID(1).Local(), c.nodes[2].Table().ShardByID(2).Local()
		defer stuck.StallApply()()
		c.checkWritesAreBounded(200)
		if !slices.Equal(metricsNamed(t, c.nodes[0], "vertebra_cluster_peer_leases_withdrawn_total"), []float64{0, 1}) {
			t.Error("n3 alone should have lost one lease")
		}
		if len(c.unsteady(0)) > 0 || !other.Lease.ValidAt(time.Now()) {
			t.Error("the node's other shard is affected")
		}
	})
}

// checkWritesAreBounded writes to the first shard, while its replica on n3 keeps requesting a lease.
func (c *sickCluster) checkWritesAreBounded(writes int) {
	leader := c.nodes[0]
	subject := subjectWhere("ann", func(s record.Subject) bool { return leader.Shard(s) == 1 })
	for range writes {
		ctx, cancel := context.WithTimeout(c.t.Context(), 1500*time.Millisecond)
		_, err := leader.Update(ctx, subject, record.RequestID{}, Put(subject, "ann", "leeds"))
		cancel()
		NoError(c.t, err)
	}
}
