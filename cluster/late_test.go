package cluster_test

import (
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
)

// A stale request to open a replica must not erase one that has become a voter.
func TestALateOpenErasesNoVoter(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		Populate(t, nodes[0], 20)
		Until(t, "stored", func() bool { return nodes[0].Control().Directory.Load().Stored })
		version := nodes[0].Control().Directory.Load().Placement.Version
		for _, n := range nodes {
			r := n.Table().Shards()[1].Local()
			if r.Established() {
				continue
			}
			before, term := r.Group().LastIndex(), r.Group().Term()
			err := cluster.OpenEmpty(cluster.Replicas(n), t.Context(), control.OpenRequest{Shard: 1, Version: version})
			if now := n.Table().Shards()[1].Local(); now != r {
				t.Fatalf("%v: a voter with a log up to %d in term %d was erased; it has %d, term %d", err, before, term, now.Group().LastIndex(), now.Group().Term())
			}
			return
		}
	})
}

// A replica that is erased and re-added keeps its term and vote, because other servers may still count it as a voter.
func TestErasedReplicaKeepsTermAndVote(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		s := n.Table().Shards()[1]
		before := s.Local().Group().Term()
		cluster.ReplicasLock(n).Lock()
		err := cluster.Erase(cluster.Replicas(n), t.Context(), s.ID, datadir.Holding{How: datadir.Added})
		cluster.ReplicasLock(n).Unlock()
		if err != nil {
			t.Fatal(err)
		}
		back, err := cluster.OpenReplica(n, s)
		if err != nil {
			t.Fatal(err)
		}
		s.Attach(back)
		if err := back.Join(nil); err != nil {
			t.Fatal(err)
		}
		if g := back.Group(); before == 0 || g.Term() != before || g.LastIndex() != 0 {
			t.Errorf("it is in term %d with a log up to %d, and was in term %d", g.Term(), g.LastIndex(), before)
		}
	})
}

// The planner does not wait for a joining node that dies before it follows the control group. Its move would block the
// group's repair.
func TestDeadJoinerDoesNotBlockRepair(t *testing.T) {
	now := time.Now()
	node := func(id string, s placement.State) placement.Node {
		return placement.Node{ID: id, Incarnation: "1", DataCentre: id, State: s, Since: now}
	}
	nodes := []placement.Node{node("a", placement.Active), node("b", placement.Active), node("c", placement.Removed), node("e", placement.Active), node("d", placement.Joining)}
	nodes[2].Down, nodes[4].Down = true, true
	at := func(i int) placement.Server { return nodes[i].Server() }
	p := placement.Placement{Version: 1, NextMove: 2, Shards: []placement.Shard{{ID: 0, Everywhere: true}}}
	g := placement.Group{Shard: 0, Leader: at(0)}
	for i, role := range map[int]placement.Role{0: placement.Voter, 1: placement.Voter, 2: placement.Voter, 3: placement.Learner} {
		p.Replicas = append(p.Replicas, placement.Replica{Server: at(i), Role: role})
		g.Servers = append(g.Servers, placement.Replica{Server: at(i), Role: role})
	}
	p.Moves = []placement.Move{{ID: 1, Add: at(4), As: placement.Learner, Started: now}}
	for hour := range 48 {
		p, _ = p.Observe(g, nodes)
		d := placement.Plan(p, nodes, placement.Settings{}, now.Add(time.Duration(hour)*time.Hour))
		p = d.Placement
		if len(p.Moves) == 0 || p.Moves[0].ID != 1 {
			return
		}
	}
	t.Errorf("after two days: %+v, next %+v; the removed voter c is not replaced", p.Moves[0], p.Moves[0].Next(g, nodes))
}

// A joining node still gets a control group replica if it is drained first.
func TestADrainedJoinerFollows(t *testing.T) {
	now := time.Now()
	nodes := []placement.Node{
		{ID: "a", Incarnation: "1", State: placement.Active, Since: now},
		{ID: "d", Incarnation: "1", State: placement.Draining, Since: now},
	}
	a, d := nodes[0].Server(), nodes[1].Server()
	p := placement.Placement{Version: 1, NextMove: 2, Shards: []placement.Shard{{ID: 0, Everywhere: true, Voters: 1}}}
	p.Replicas = []placement.Replica{{Server: a, Role: placement.Voter}}
	p.Moves = []placement.Move{{ID: 1, Add: d, As: placement.Learner, Started: now}}
	// Every node holds shard 0 from its start on, and tidy never erases it.
	g := placement.Group{Leader: a, Servers: p.Replicas, Holding: []placement.Server{a, d}}
	for range 5 {
		p, _ = p.Observe(g, nodes)
		p = placement.Plan(p, nodes, placement.Settings{}, now.Add(time.Hour)).Placement
	}
	if next := p.Moves[0].Next(g, nodes); next.Kind != placement.AddLearner {
		t.Errorf("%+v waits: %+v", p.Moves[0], next)
	}
}
