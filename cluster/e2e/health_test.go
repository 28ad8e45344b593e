package e2e

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// restartOnHost starts a node that was started with onOwnHost and has been closed. It gossips at a new port, and may
// not be ready yet.
func restartOnHost(t testing.TB, was, peer *cluster.Node) *cluster.Node {
	t.Helper()
	config := NetworkConfig(t, filepath.Dir(was.Config().Dir), was.Config().NodeID, OnOwnHost(t, was.Config().Shards))
	config.Network.Join = []string{peer.Control().Connections.Gossip.Address()}
	n, err := cluster.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

// mentions reports whether a problem of the given severity contains all the words.
func mentions(s placement.Status, severity placement.Severity, words ...string) bool {
	return slices.ContainsFunc(s.Problems, func(p placement.Problem) bool {
		return p.Severity == severity && !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(p.Text, w) })
	})
}

// checkServes fails unless a node writes and reads in every shard at the first attempt.
func checkServes(t testing.TB, n *cluster.Node) {
	t.Helper()
	for i := range 24 {
		subject := record.Subject(fmt.Sprint("s", i))
		if _, err := n.Update(t.Context(), subject, record.RequestID{}, Put(subject, n.Identity().Node, "leeds")); err != nil {
			t.Fatalf("%s cannot write to shard %d: %v", n.Identity().Node, n.Shard(subject), err)
		}
		v, err := n.View(t.Context(), subject, base.Freshness{})
		if err != nil {
			t.Fatalf("%s cannot read shard %d: %v", n.Identity().Node, n.Shard(subject), err)
		}
		r, _, err := v.Get(PatientKey(subject))
		v.Close()
		if err != nil || string(r.Body) != n.Identity().Node+"|leeds" {
			t.Fatalf("%s reads %q: %v", n.Identity().Node, r.Body, err)
		}
	}
}

// controlLeaderFirst returns the nodes, beginning with the leader of the control group.
func controlLeaderFirst(t testing.TB, nodes []*cluster.Node) []*cluster.Node {
	at := -1
	Until(t, "the control group has a leader", func() bool {
		at = slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Table().ShardByID(0).LocalLeader() != nil })
		return at >= 0
	})
	return slices.Concat(nodes[at:], nodes[:at])
}

func TestEveryNodeServesAcrossACutLink(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from, to int // 0 is the leader of the control group
		bothWays bool
	}{
		"between two followers of the control group": {1, 2, true},
		"from the leader of the control group":       {0, 1, false},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			if c.bothWays {
				testenv.SkipIfShort(t)
			}
			nodes := StartCluster(t, 3, OnOwnHost(t, 3))
			Settle(t, nodes[0])
			nodes = controlLeaderFirst(t, nodes)
			a, b, third := nodes[c.from], nodes[c.to], nodes[3-c.from-c.to]
			restores := []func(){Degrade(t, a, b, simnet.Conditions{Cut: true})}
			if c.bothWays {
				restores = append(restores, Degrade(t, b, a, simnet.Conditions{Cut: true}))
			}
			Pause(t, 45*time.Second)
			if Led(third) != 4 {
				t.Errorf("the node that reaches both ends leads %d of 4 shards", Led(third))
			}
			for _, n := range nodes {
				checkServes(t, n)
				s := CurrentStatus(t, n)
				if !mentions(s, placement.Risk, "link", a.Identity().Node, b.Identity().Node) || mentions(s, placement.Risk, "lost") ||
					s.CanStop(third.Identity().Node).CanStop || !s.CanStop(a.Identity().Node).CanStop || n.Control().Monitor.CheckReady() != nil {
					t.Errorf("ready: %v\n%s", n.Control().Monitor.CheckReady(), s.Text())
				}
			}
			for _, restore := range restores {
				restore()
			}
			Until(t, "the leaders are spread again", func() bool { return IsSettled(t, third) && Led(a) > 0 && Led(b) > 0 })
		})
	}
}

// In a ring of four nodes no leader reaches all others, so requests must be relayed.
func TestRequestsAreRelayedIfNoLeaderReachesAll(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 4, OnOwnHost(t, 2))
		Settle(t, nodes[0])
		nodes = controlLeaderFirst(t, nodes)
		Degrade(t, nodes[0], nodes[2], simnet.Conditions{Cut: true})
		Degrade(t, nodes[1], nodes[3], simnet.Conditions{Cut: true})
		Pause(t, time.Minute)
		ready := 0
		for _, n := range nodes {
			checkServes(t, n)
			if n.Control().Monitor.CheckReady() == nil {
				ready++
			}
		}
		if ready != 3 {
			t.Errorf("%d nodes are ready, want all but the one that cannot follow the control group", ready)
		}
	})
}

func TestStatusNamesANodeOnASlowNetwork(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OnOwnHost(t, 1), func(c *cluster.Config) { c.DataCentre = "leeds" })
		Settle(t, nodes[0])
		for _, other := range nodes[:2] {
			Degrade(t, other, nodes[2], simnet.Conditions{Delay: 150 * time.Millisecond})
			Degrade(t, nodes[2], other, simnet.Conditions{Delay: 150 * time.Millisecond})
		}
		Pause(t, 30*time.Second)
		if s := CurrentStatus(t, nodes[0]); !mentions(s, placement.Note, "n3 (leeds) has a slow link to n1 and n2") {
			t.Error(s.Text())
		}
	})
}

func TestRestartedNodeIsNotReadyWhileBehind(t *testing.T) {
	testenv.SkipIfShort(t)
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OnOwnHost(t, 1))
		Settle(t, nodes[0])
		CloseNode(t, nodes[2])
		for i := range 80 {
			subject, body := record.Subject(fmt.Sprint("big", i)), make([]byte, 50_000)
			_, _ = rand.Read(body) // incompressible
			Update(t, nodes[0], subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: PatientKey(subject), Version: 1, Body: body}}}, nil
			})
		}
		narrow := simnet.Conditions{BytesPerSecond: 40_000}
		restores := []func(){Degrade(t, nodes[0], nodes[2], narrow), Degrade(t, nodes[1], nodes[2], narrow)}
		n3 := restartOnHost(t, nodes[2], nodes[0])
		starting, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if err := n3.AwaitServing(starting); !errors.Is(err, base.ErrCatchingUp) {
			t.Fatalf("the start ends with %v\n%s", err, CurrentStatus(t, n3).Text())
		}
		Pause(t, 30*time.Second)
		if s := CurrentStatus(t, nodes[0]); n3.Control().Monitor.CheckReady() == nil || s.Healthy || s.CanStop("n2").CanStop {
			t.Fatalf("ready: %v\n%s", n3.Control().Monitor.CheckReady(), s.Text())
		}
		for _, restore := range restores {
			restore()
		}
		Until(t, "n3 is ready", func() bool { return n3.Control().Monitor.CheckReady() == nil })
		Until(t, "n2 can be stopped", func() bool { return CurrentStatus(t, nodes[0]).CanStop("n2").CanStop })
	})
}

func TestStalledVoterIsARisk(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OnOwnHost(t, 1))
		Settle(t, nodes[0])
		leader, subject := Leading(t, nodes)
		stalled := nodes[(slices.Index(nodes, leader)+1)%3]
		resume := stalled.Table().ShardOf(subject).Local().StallApply()
		Update(t, leader, subject, record.RequestID{}, Put(subject, "ann", "leeds"))
		Pause(t, 30*time.Second)
		s := CurrentStatus(t, leader)
		resume()
		if !mentions(s, placement.Risk, stalled.Identity().Node, "disk") || s.CanStop(leader.Identity().Node).CanStop {
			t.Error(s.Text())
		}
		Settle(t, leader)
	})
}

func TestCrashedNodeIsNotLostAtANewAddress(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OnOwnHost(t, 1))
		Settle(t, nodes[0])
		host := HostOf(t, "n3")
		host.Reset()
		host.SetOff(true) // so that the node announces nothing
		_ = nodes[2].Close()
		host.Forget()
		host.SetOff(false)
		AwaitReady(t, restartOnHost(t, nodes[2], nodes[0]))
		Settle(t, nodes[0])
		for range 90 {
			Pause(t, time.Second)
			for _, n := range nodes[:2] {
				if s := CurrentStatus(t, n); !s.Nodes[2].Up || s.Nodes[2].State != placement.Active {
					t.Fatal(s.Text())
				}
			}
		}
	})
}

func TestStatusNamesTheNodeThatHoldsAnUpgradeBack(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		older := func(c *cluster.Config) { c.MaxVersion = versions.Oldest }
		nodes := StartCluster(t, 3, OnOwnHost(t, 1), older)
		Settle(t, nodes[0])
		CloseNode(t, StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", OnOwnHost(t, 1), older)))
		if s := CurrentStatus(t, nodes[0]); mentions(s, placement.Note, "upgrade") {
			t.Errorf("before the upgrade:\n%s", s.Text())
		}
		for i := range nodes {
			CloseNode(t, nodes[i])
			nodes[i] = restartOnHost(t, nodes[i], nodes[(i+1)%3])
			AwaitReady(t, nodes[i])
		}
		Until(t, "the status names only n4", func() bool {
			return mentions(CurrentStatus(t, nodes[0]), placement.Note, "upgrade or remove n4 (unreachable)")
		})
	})
}
