package e2e

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// startDistant starts a cluster with three data shards in three data centres, and lets it place its leaders.
func startDistant(t *testing.T, count int) (*Centres, []*cluster.Node) {
	centres := NewCentres(t, count)
	nodes := StartCluster(t, count, centres.Configure, func(c *cluster.Config) { c.Shards = 3 })
	Settle(t, nodes[0])
	writeEverywhere(t, nodes, MeasuredAfter)
	awaitPreferred(t, nodes[0])
	return centres, nodes
}

// awaitPreferred waits until each shard has its preferred leader. A transfer that fails is not repeated for 45 seconds.
func awaitPreferred(t *testing.T, n *cluster.Node) {
	Until(t, "the preferred nodes lead", func() bool {
		s, err := n.Status(t.Context())
		return err == nil && !slices.ContainsFunc(s.Shards, func(of placement.ShardStatus) bool { return of.Leader != of.Preferred })
	})
}

// writeEverywhere writes through each of the nodes in turn, for some time.
func writeEverywhere(t *testing.T, nodes []*cluster.Node, d time.Duration) {
	for i, end := 0, time.Now().Add(d); time.Now().Before(end); i++ {
		subject := record.Subject(fmt.Sprint("s", i))
		Update(t, nodes[i%len(nodes)], subject, record.RequestID{}, Put(subject, "ann", "leeds"))
		Pause(t, 500*time.Millisecond)
	}
}

// The planner's request for a hand-over may be on its way, or being carried out, when an operator pins the leader.
func TestATransferCancelsAPlannedHandOver(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OneShard, NewCentres(t, 3).Configure)
		PinLeader(t, nodes, 1, "n1")
		leader, target := nodes[0].Table().ShardByID(1).LocalLeader(), nodes[2].Host().Server
		for _, late := range []bool{true, false} {
			planned := nodes[0].Control().Directory.Load().Placement.Version
			transferred := make(chan error)
			go func() { transferred <- nodes[0].TransferLeader(t.Context(), 1, "n1") }()
			if late {
				NoError(t, <-transferred)
			} else {
				Until(t, "the transfer is stored", func() bool { return nodes[0].Control().Directory.Load().Placement.Version > planned })
			}
			_ = leader.HandOver(t.Context(), target, planned) // whether it succeeds depends on which request is first
			if !late {
				NoError(t, <-transferred)
			}
			Pause(t, time.Second)
			if nodes[0].Table().ShardByID(1).LocalLeader() == nil {
				t.Fatalf("late %v: the pinned node does not lead", late)
			}
		}
	})
}

// expectLeads checks how many data shards each node leads, and that the status finds nothing wrong with that. The control
// group waits only for a majority, which costs 25% more from dc2 than from dc1, so a leader in dc2 may stay.
func expectLeads(t *testing.T, n *cluster.Node, want map[string]int) {
	t.Helper()
	s, err := n.Status(t.Context())
	NoError(t, err)
	got := map[string]int{}
	if control, _ := s.Node(s.Shards[0].Leader); control.DataCentre == "dc3" {
		t.Errorf("the control group is led from dc3:\n%s", s.Text())
	}
	for _, shard := range s.Shards[1:] {
		if shard.Leader == shard.Preferred {
			got[shard.Leader]++
		}
	}
	if !maps.Equal(got, want) || !s.Healthy || !s.Settled || len(s.Problems) > 0 {
		t.Fatalf("the nodes lead %v, want %v:\n%s", got, want, s.Text())
	}
}

func TestLeadersGatherInTheCheapestDataCentre(t *testing.T) {
	t.Parallel()
	for count, want := range map[int]map[string]int{3: {"n1": 3}, 6: {"n1": 1, "n4": 2}} {
		RunSimulated(t, fmt.Sprint(count, " nodes"), func(t *testing.T) {
			if count > 3 {
				testenv.SkipIfShort(t)
			}
			_, nodes := startDistant(t, count)
			expectLeads(t, nodes[1], want)
			before := Tenures(nodes)
			writeEverywhere(t, nodes, 30*time.Second)
			if after := Tenures(nodes); !maps.Equal(before, after) {
				t.Errorf("the leaders %v became %v", before, after)
			}
		})
	}
}

func TestGatheredLeadersFollowOutagesAndOperators(t *testing.T) {
	testenv.SkipIfShort(t)
	Simulate(t, func(t *testing.T) {
		centres, nodes := startDistant(t, 3)
		before := Tenures(nodes)
		restore := centres.Isolate(1)
		Pause(t, 10*time.Second)
		restore()
		Pause(t, MeasuredAfter)
		after := Tenures(nodes)
		if before[0].Node == "n2" { // dc2 may lead the control group
			after[0] = before[0]
		}
		if !maps.Equal(before, after) {
			t.Errorf("after an outage of dc2, the leaders %v became %v", before, after)
		}

		PinLeader(t, nodes, 1, "n3")
		restore = centres.Isolate(0)
		Until(t, "dc1 is lost", func() bool {
			n, _ := nodes[1].Control().Directory.Load().Node("n1")
			return n.State == placement.Lost
		})
		restore()
		Pause(t, 15*time.Second+MeasuredAfter) // the nodes reconnect first
		awaitPreferred(t, nodes[0])
		expectLeads(t, nodes[1], map[string]int{"n1": 2, "n3": 1})
	})
}

// One node suffices to keep leaders spread, and it need not be the planner.
func TestLeadersStaySpread(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for name, change := range map[string]func(*cluster.Config){
		"by a setting":   func(c *cluster.Config) { c.SpreadLeaders = true },
		"without leases": func(c *cluster.Config) { c.ReadLeases = false },
	} {
		RunSimulated(t, name, func(t *testing.T) {
			centres := NewCentres(t, 3)
			nodes := StartCluster(t, 3, centres.Configure, TwoShards, func(c *cluster.Config) {
				if c.NodeID == "n3" {
					change(c)
				}
			})
			Pause(t, MeasuredAfter)
			s, err := nodes[0].Status(t.Context())
			NoError(t, err)
			if n, _ := s.Node("n3"); n.Leads == 0 {
				t.Errorf("the farthest node leads nothing:\n%s", s.Text())
			}
		})
	}
}
