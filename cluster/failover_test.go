package cluster_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// failingCentre is a cluster of three data centres, one of which leads every shard and is about to fail.
type failingCentre struct {
	*Centres
	t     *testing.T
	nodes []*cluster.Node
	// centre is the failing data centre, counted from 0.
	centre int
}

// startFailingCentre starts a cluster with two data shards, in which every replica holds a lease.
func startFailingCentre(t *testing.T, count, centre int, changes ...func(*cluster.Config)) *failingCentre {
	f := &failingCentre{Centres: NewCentres(t, count), t: t, centre: centre}
	f.nodes = StartCluster(t, count, append([]func(*cluster.Config){f.Configure, TwoShards}, changes...)...)
	Settle(t, f.nodes[0])
	for _, s := range f.nodes[0].Table().Shards() {
		PinLeader(t, f.nodes, s.ID, f.voterInCentre(s.ID))
		NoError(t, f.write(t.Context(), f.nodes[0], s.ID, "first"))
	}
	for _, n := range f.nodes {
		Find(t, n, FieldName, "nobody", 1)
	}
	Pause(t, 3*time.Second)
	for id, led := range Tenures(f.nodes) {
		if led.Node != f.voterInCentre(id) {
			t.Fatalf("%s leads shard %d in spite of the pin", led.Node, id)
		}
	}
	return f
}

// voterInCentre returns the ID of a node in the failing data centre that is a voter of a shard.
func (f *failingCentre) voterInCentre(id base.ShardID) string {
	for i := f.centre; i < len(f.nodes); i += 3 {
		for _, r := range f.nodes[0].Host().Places.Replicas(id) {
			if r.Role == placement.Voter && r.Server.Node == f.nodes[i].Config().NodeID {
				return r.Server.Node
			}
		}
	}
	f.t.Fatalf("shard %d has no voter in the data centre", id)
	return ""
}

// write makes an idempotent write to a shard through a node.
func (f *failingCentre) write(ctx context.Context, n *cluster.Node, id base.ShardID, prefix string) error {
	if id == 0 {
		_, err := n.Table().ShardByID(0).Propose(ctx, record.Command{Kind: record.KindMarker})
		return err
	}
	subject := subjectWhere(prefix, func(s record.Subject) bool { return n.Table().ShardOf(s).ID == id })
	var request record.RequestID
	binary.LittleEndian.PutUint64(request[:], rand.Uint64())
	_, err := n.Update(ctx, subject, request, func(v record.Reader) (record.Mutation, error) {
		m, err := Put(subject, "ann", "leeds")(v)
		m.Request = request
		return m, err
	})
	return err
}

// fail makes the data centre's nodes fail, and returns the others. If killed is set, their connections are reset.
func (f *failingCentre) fail(killed bool) (survivors []*cluster.Node) {
	for i, n := range f.nodes {
		switch host := f.Host(i); {
		case i%3 != f.centre:
			survivors = append(survivors, n)
		case killed:
			host.Reset()
			host.SetOff(true)
			f.t.Cleanup(func() { host.SetOff(false) })
		default:
			f.t.Cleanup(f.Isolate(i))
		}
	}
	return survivors
}

// pauses returns the longest times, over all nodes and shards, until the first write is acknowledged, and until a
// write that began at once has ended. failure is the error of such a write.
func (f *failingCentre) pauses(nodes []*cluster.Node) (accepted, waited time.Duration, failure error) {
	began := time.Now()
	var mu sync.Mutex
	var clients sync.WaitGroup
	note := func(longest *time.Duration) {
		mu.Lock()
		defer mu.Unlock()
		*longest = max(*longest, time.Since(began))
	}
	for _, n := range nodes {
		for _, s := range n.Table().Shards() {
			clients.Go(func() {
				err := f.write(f.t.Context(), n, s.ID, "waits-"+n.Config().NodeID)
				note(&waited)
				if err != nil && s.ID != 0 { // a marker has no request ID, so it is not retried
					mu.Lock()
					defer mu.Unlock()
					failure = fmt.Errorf("a write to shard %d through %s: %w", s.ID, n.Config().NodeID, err)
				}
			})
			clients.Go(func() {
				ctx, cancel := context.WithTimeout(f.t.Context(), 10*time.Second)
				defer cancel()
				for i := 0; ctx.Err() == nil; i++ {
					clients.Go(func() {
						if f.write(ctx, n, s.ID, fmt.Sprint(n.Config().NodeID, "-", i, "-")) == nil {
							cancel()
						}
					})
					select {
					case <-time.After(25 * time.Millisecond):
					case <-ctx.Done():
					}
				}
				note(&accepted)
			})
		}
	}
	clients.Wait()
	f.t.Logf("writes are accepted after %v, and those that waited end after %v", accepted, waited)
	return accepted, waited, failure
}

// failoverElections returns the number of elections that the nodes have started for silent leaders.
func failoverElections(t *testing.T, nodes []*cluster.Node) (count float64) {
	for _, n := range nodes {
		count += metricsNamed(t, n, "vertebra_cluster_failover_elections_total")[0]
	}
	return count
}

// metricsNamed returns the values of a node's series of one counter or gauge.
func metricsNamed(t *testing.T, n *cluster.Node, name string) (values []float64) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(n.Collector())
	families, err := registry.Gather()
	NoError(t, err)
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		for _, m := range family.GetMetric() {
			values = append(values, m.GetCounter().GetValue()+m.GetGauge().GetValue())
		}
	}
	return values
}

// sumOfTerms returns a number that grows with every election.
func sumOfTerms(nodes []*cluster.Node) (sum uint64) {
	for _, n := range nodes {
		for _, s := range n.Table().Shards() {
			if r := s.Local(); r != nil {
				sum += r.Group().Term()
			}
		}
	}
	return sum
}

// Losing dc1 is the slowest case, because the other data centres are the farthest apart.
func TestWritesResumeWithinASecond(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		nodes, voters, centre int
		killed                bool
	}{
		{3, 3, 0, false}, {3, 3, 1, false}, {3, 3, 2, false}, {3, 3, 0, true}, {3, 3, 2, true},
		{6, 3, 0, false}, {6, 3, 2, false}, {6, 3, 0, true},
		{5, 5, 0, false}, {5, 5, 2, false}, {5, 5, 0, true},
	} {
		RunSimulated(t, fmt.Sprintf("%+v", test), func(t *testing.T) {
			if test.nodes > 3 || test.centre > 0 {
				testenv.RequireLong(t)
			}
			f := startFailingCentre(t, test.nodes, test.centre, func(c *cluster.Config) { c.Voters = test.voters })
			ThinkTime(t, shard.RefreshInterval)
			survivors := f.fail(test.killed)
			accepted, waited, err := f.pauses(survivors)
			NoError(t, err)
			if accepted > time.Second || waited > 1400*time.Millisecond {
				t.Error("the pause is too long")
			}
			if got := failoverElections(t, survivors); got != 3 {
				t.Errorf("%v elections for 3 groups", got)
			}
		})
	}
}

func TestShortPausesCauseNoElection(t *testing.T) {
	t.Parallel()
	pauseRepeatedly := func(t *testing.T, nodes []*cluster.Node, pause func()) {
		before := sumOfTerms(nodes)
		for range 8 {
			pause()
			Pause(t, 4*time.Second+shard.Tick/8) // the delayed pings are forgotten, and the next pause has another phase
		}
		if sumOfTerms(nodes) != before {
			t.Error("there was an election")
		}
	}
	RunSimulated(t, "idle in one data centre", func(t *testing.T) {
		links := map[string]*Link{}
		nodes := StartCluster(t, 3, OneShard, WithCuttableLinks(links))
		Settle(t, nodes[0])
		Pause(t, 5*time.Second)
		leader, _ := Leading(t, nodes)
		link := links[leader.Config().NodeID]
		pauseRepeatedly(t, nodes, func() {
			link.SetCut(true)
			Pause(t, 200*time.Millisecond)
			link.SetCut(false)
		})
	})
	RunSimulated(t, "across data centres", func(t *testing.T) {
		f := startFailingCentre(t, 3, 0)
		pauseRepeatedly(t, f.nodes, func() {
			restore := f.Isolate(0)
			Pause(t, 190*time.Millisecond) // the held data then takes at least 10 ms more
			restore()
		})
	})
}

// Each case interrupts the leader's traffic for longer than a silent leader is tolerated.
func TestElectionsNeedEvidence(t *testing.T) {
	t.Parallel()
	const silence = 500 * time.Millisecond
	for name, test := range map[string]struct {
		interrupt func(f *failingCentre, followers *PausableClock) (restore func())
		elects    bool
	}{
		"the leader is silent": {elects: true, interrupt: func(f *failingCentre, _ *PausableClock) func() {
			return f.Isolate(0)
		}},
		"the followers were paused too": {interrupt: func(f *failingCentre, followers *PausableClock) func() {
			followers.Pause(silence * 3 / 5)
			return f.Isolate(0)
		}},
		"the leader is busy": {interrupt: func(f *failingCentre, _ *PausableClock) func() {
			cluster.Saturate(f.nodes[0]) // otherwise the varying round trips mean a sick link, which gets less patience
			for i := 1; i < 3; i++ {
				defer f.Host(0).To(f.Host(i)).Degrade(simnet.Conditions{Jitter: 150 * time.Millisecond})()
			}
			Pause(f.t, 4*time.Second)
			return f.Isolate(0)
		}},
		"one follower hears the leader": {interrupt: func(f *failingCentre, _ *PausableClock) func() {
			return f.Host(0).To(f.Host(1)).Degrade(simnet.Conditions{Cut: true})
		}},
		"the connections are replaced": {interrupt: func(f *failingCentre, _ *PausableClock) func() {
			f.Host(0).Reset()
			return func() {}
		}},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			clock := new(PausableClock)
			f := startFailingCentre(t, 3, 0, func(c *cluster.Config) {
				if c.NodeID != "n1" {
					c.Clock = clock
				}
			})
			restore := test.interrupt(f, clock)
			Pause(t, silence)
			restore()
			Pause(t, time.Second)
			if got := failoverElections(t, f.nodes); got > 0 != test.elects {
				t.Errorf("%v elections", got)
			}
		})
	}
}

// A node without a replica can learn of a new leader from a redirect, before it has noticed the silence of the former one.
func TestAWriteDoesNotWaitAtAFormerLeader(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		f := startFailingCentre(t, 6, 0)
		former := slices.IndexFunc(f.nodes, func(n *cluster.Node) bool { return n.Config().NodeID == f.voterInCentre(1) })
		var client, voter *cluster.Node
		for i, n := range f.nodes {
			if i%3 == 0 {
				continue
			}
			if n.Table().ShardByID(1).Local() == nil {
				client = n
			} else {
				voter = n
			}
		}
		f.centre = 1 // the loss of its other leaderships would reveal the silence
		PinLeader(t, f.nodes, 0, f.voterInCentre(0))
		PinLeader(t, f.nodes, 2, f.voterInCentre(2))
		for id := range base.ShardID(3) {
			NoError(t, f.write(t.Context(), client, id, "second"))
		}
		Pause(t, 15*time.Second)

		t.Cleanup(f.Isolate(former))
		began := time.Now()
		time.AfterFunc(shard.Tick, func() { client.Table().ShardByID(1).SetLeaderHint(voter.Host().Server) })
		NoError(t, f.write(t.Context(), client, 1, "third"))
		if took := time.Since(began); took > 1400*time.Millisecond {
			t.Errorf("the write took %v", took)
		}
	})
}

// A node that is cut off serves reads until its lease ends. A new leader learns of that lease from another voter, and
// must acknowledge no write before its end. The test triggers the election, so that it comes early enough to tell.
func TestSilentHolderServesNoStaleRead(t *testing.T) {
	t.Parallel()
	const successor = 1
	for name, leader := range map[string]int{"the leader": 2, "a follower": 0} { // the holder is always in dc3
		RunSimulated(t, name, func(t *testing.T) {
			f := startFailingCentre(t, 3, leader)
			holder, writer := f.nodes[2], f.nodes[successor]
			subject := subjectWhere("ann", func(s record.Subject) bool { return holder.Table().ShardOf(s).ID == 1 })
			Update(t, writer, subject, record.RequestID{}, Put(subject, "ann", "leeds"))
			t.Cleanup(f.Host(2).To(f.Host(successor)).Degrade(simnet.Conditions{Cut: true}))
			Pause(t, 320*time.Millisecond) // the successor doubts the holder, which renews its lease through dc1
			lease := &holder.Table().ShardByID(1).Local().Lease
			for ; !lease.ValidAt(time.Now().Add(270 * time.Millisecond)); Pause(t, time.Millisecond) {
				Get(t, holder, subject, base.Freshness{})
			}
			t.Cleanup(f.Isolate(2))
			r := writer.Table().ShardByID(1).Local()
			term := r.Group().Term()
			NoError(t, r.Group().Membership.TriggerElection(t.Context(), r.Server))
			for now, _, leads := r.Tenure(); !leads || now == term; now, _, leads = r.Tenure() {
				Pause(t, time.Millisecond)
			}
			if !lease.ValidAt(time.Now().Add(50 * time.Millisecond)) {
				t.Fatal("the lease ends too soon after the election, so the test shows nothing")
			}
			Update(t, writer, subject, record.RequestID{}, Put(subject, "ann", "york"))
			if readAlone(t, holder, subject) == "ann|leeds" {
				t.Error("the holder serves a record that has been overwritten")
			}
		})
	}
}

// readAlone returns the body of a patient's record, or "" unless the node can serve a linearizable read at once.
func readAlone(t *testing.T, n *cluster.Node, subject record.Subject) string {
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	v, err := n.View(ctx, subject, base.Freshness{})
	if err != nil {
		return ""
	}
	defer v.Close()
	found, _, err := v.Get(PatientKey(subject))
	NoError(t, err)
	return string(found.Body)
}
