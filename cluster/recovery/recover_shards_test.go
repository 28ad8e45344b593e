package recovery_test

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/consensus"
	"vertebra/storage/record"
)

// awaitRemoval waits until a node fails with ErrRemoved.
func awaitRemoval(t *testing.T, n *cluster.Node) {
	t.Helper()
	select {
	case err := <-n.Failed():
		if !errors.Is(err, base.ErrRemoved) {
			t.Fatalf("%s ended with %v", n.Identity().Node, err)
		}
	case <-time.After(time.Minute):
		t.Fatalf("%s goes on", n.Identity().Node)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
}

// The lost majority returns with its disks. Its nodes exit when they meet the recovered cluster, and never start again,
// even without contact to it.
func TestFormerClusterIsBarred(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, CompactOften)
		Populate(t, nodes[0], 10)
		for _, n := range nodes {
			Until(t, "the node knows its cluster", func() bool {
				formed, _ := n.Host().Store.Log(0).Stable("formation")
				return strings.Contains(string(formed), `"cluster":`)
			})
		}
		Settle(t, nodes[0])
		for _, n := range nodes {
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if err := recovery.Recover(t.Context(), nodes[0].Config().Dir, nil); err != nil {
			t.Fatal(err)
		}
		one := MustResume(t, nodes[0])
		AwaitReady(t, one)
		for _, was := range nodes[1:] {
			awaitRemoval(t, MustResume(t, was, one))
			if _, err := Resume(t, was); !errors.Is(err, base.ErrRemoved) {
				t.Errorf("%s starts again: %v", was.Identity().Node, err)
			}
		}
		CheckAllPatients(t, []*cluster.Node{one}, 10)
	})
}

// TestRecoverShards follows the runbook. Two of five nodes are lost, which are the majority of a data shard or of the
// control group. Each affected shard is recovered from its last replica. Then the lost nodes return with their disks.
func TestRecoverShards(t *testing.T) {
	t.Parallel()
	for name, control := range map[string]bool{"data shards": false, "the control group too": true} {
		RunSimulated(t, name, func(t *testing.T) {
			const people = 40
			nodes := StartCluster(t, 5, CompactOften)
			Populate(t, nodes[0], people)
			Settle(t, nodes[0])
			CheckAllPatients(t, nodes, people)
			placed := nodes[0].Control().Directory.Load().Placement
			lost, left := fatalPair(t, placed, control)
			byID := map[string]*cluster.Node{}
			for _, n := range nodes {
				byID[n.Identity().Node] = n
			}
			for _, id := range lost {
				_ = byID[id].Close()
			}
			living := func() (all []*cluster.Node) {
				for id, n := range byID {
					if !slices.Contains(lost, id) {
						all = append(all, n)
					}
				}
				return all
			}
			recoverShard := func(id base.ShardID, givenUp []string, refusal string) {
				t.Helper()
				n := byID[left[id]]
				_ = n.Close()
				err := recovery.RecoverShards(t.Context(), n.Config().Dir, nil, []base.ShardID{id}, givenUp)
				if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
					t.Fatalf("shard %d: %v, want %q", id, err, refusal)
				}
				byID[left[id]] = MustResume(t, n, slices.DeleteFunc(living(), func(of *cluster.Node) bool { return of == n })...)
			}
			if control {
				recoverShard(0, lost[:1], "has not lost its majority")
				recoverShard(0, lost, "")
			} else {
				for _, id := range lost {
					Until(t, "the node is removed", func() bool { return living()[0].RemoveNode(t.Context(), id, true) == nil })
				}
			}
			for _, id := range slices.Sorted(maps.Keys(left)) {
				if id == 0 {
					continue
				}
				Until(t, "the node has heard of the removal", func() bool {
					e := byID[left[id]].Control().Directory.Load()
					return !slices.ContainsFunc(e.Nodes, func(of placement.Node) bool {
						return slices.Contains(lost, of.ID) && of.State != placement.Removed
					})
				})
				recoverShard(id, nil, "")
			}
			for _, n := range living() {
				AwaitReady(t, n)
			}
			CheckAllPatients(t, living(), people)
			Populate(t, living()[0], 2*people)
			first := MustResume(t, byID[lost[0]], living()...)
			second := MustResume(t, byID[lost[1]], append(living(), first)...)
			awaitRemoval(t, first)
			awaitRemoval(t, second)
			Settle(t, living()[0])
			CheckAllPatients(t, living(), 2*people)
			CompareAll(t, living()[0])
		})
	}
}

// fatalPair returns two nodes that are the majority of some shard, including or excluding the control group, and the
// surviving voter of each such shard.
func fatalPair(t *testing.T, placed placement.Placement, control bool) (lost []string, left map[base.ShardID]string) {
	for a := range 5 {
		for b := range a {
			lost, left = []string{fmt.Sprint("n", a+1), fmt.Sprint("n", b+1)}, map[base.ShardID]string{}
			for _, s := range placed.Shards {
				rest := slices.DeleteFunc(slices.Clone(placed.ReplicasOf(s.ID)), func(r placement.Replica) bool {
					return r.Role != placement.Voter || slices.Contains(lost, r.Server.Node)
				})
				if len(rest) == 1 {
					left[base.ShardID(s.ID)] = rest[0].Server.Node
				}
			}
			if _, hit := left[0]; hit == control && len(left) > 0 {
				return lost, left
			}
		}
	}
	t.Fatal("no two nodes are such a majority")
	return nil, nil
}

// A shard is recovered under its old server id, and the two other voters return. They are a majority of the former
// group, but must not overwrite the writes acknowledged since.
func TestEarlierHistoryIsRejected(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		oneShard := func(c *cluster.Config) { c.Shards = 1 }
		nodes := StartCluster(t, 3, CompactOften, oneShard)
		Populate(t, nodes[0], 10)
		Settle(t, nodes[0])
		former := []*consensus.Group{nodes[1].Table().ShardByID(1).Local().Group(), nodes[2].Table().ShardByID(1).Local().Group()}
		_ = nodes[0].Close()
		store, err := datadir.OpenStopped(nodes[0].Config().Dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(recovery.ForceNewGroup(store, 1, datadir.Recovery{Self: nodes[0].Identity(), Era: 1}), store.Close()); err != nil {
			t.Fatal(err)
		}
		config := NetworkConfig(t, filepath.Dir(nodes[0].Config().Dir), "n1", CompactOften, oneShard, ListenAt(t, nodes[0].Config().Network.PeerAddress))
		config.Network.Join = []string{nodes[1].Control().Connections.Gossip.Address()}
		one := StartNode(t, config)
		group := func() *consensus.Group { return one.Table().ShardByID(1).Local().Group() }
		if err := group().Leadership.AwaitLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		// The planner notices the new history and sends the others its state. Until then their leader keeps contacting
		// this node.
		Until(t, "the others follow the new history", func() bool {
			return !slices.ContainsFunc(nodes[1:], func(n *cluster.Node) bool {
				r := n.Table().ShardByID(1).Local()
				return r == nil || r.Group() == nil || r.Group().LastIndex() < 1<<record.EraBits
			})
		})
		for _, g := range former {
			if group().Admits(g.Term() + 1) {
				t.Errorf("a former voter has learnt term %d: elected in the next, it would be followed", g.Term())
			}
		}
		Settle(t, one)
		CheckAllPatients(t, []*cluster.Node{one, nodes[1], nodes[2]}, 10)
	})
}
