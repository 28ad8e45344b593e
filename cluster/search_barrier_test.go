package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage/record"
)

func nameQuery(t *testing.T, name string) *index.Query {
	q, err := ParseQuery(fmt.Appendf(nil, "5 %d %s", FieldName, name))
	NoError(t, err)
	return q
}

// replicasLedBy returns the replicas of data shards on n whose leader is on the given node.
func replicasLedBy(n, leader *cluster.Node) (replicas []*shard.Replica) {
	for _, s := range n.Table().Shards()[1:] {
		if s.Leader() == leader.Host().Server {
			replicas = append(replicas, s.Local())
		}
	}
	return replicas
}

// A search of many shards waits for one barrier, instead of one for each shard.
func TestSearchConfirmsAllShardsTogether(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startTraced(t, 3, func(c *cluster.Config) { c.Shards, c.ReadLeases = 12, false })
		Populate(t, c.nodes[0], 3)
		Settle(t, c.nodes[0])
		for _, n := range c.nodes {
			Until(t, "a search has one barrier", func() bool { // a new leader is first checked by each replica alone
				found, err := n.Search(client(t.Context(), 1, trace.FlagsSampled), nameQuery(t, "name1"), cluster.Freshness{})
				barriers := slices.DeleteFunc(c.of(1), func(s recordedSpan) bool { return s.Name != "cluster/proof" })
				return err == nil && len(found.Matches) == 1 && len(barriers) == 1
			})
		}
	})
}

// A search on any node finds a write that another node has just acknowledged, whichever shard has it.
func TestSearchSeesAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	for name, leases := range map[string]bool{"with leases": true, "without leases": false} {
		RunSimulated(t, name, func(t *testing.T) {
			nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards, c.ReadLeases = 6, leases })
			for i := range 45 {
				subject, name := record.Subject(fmt.Sprint("s", i)), fmt.Sprint("name", i)
				Update(t, nodes[i%3], subject, record.RequestID{}, Put(subject, name, "leeds"))
				for _, n := range nodes {
					if found, _ := Find(t, n, FieldName, name, 5); !slices.Equal(found, []string{string(subject)}) {
						t.Fatalf("write %d: %s finds %v", i, n.Identity().Node, found)
					}
				}
				Pause(t, 40*time.Millisecond) // lets leases be taken and renewed, and the directory be filled
			}
		})
	}
}

// A follower that cannot apply an acknowledged write must not search without it.
func TestSearchWaitsForAFollowerThatIsBehind(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards, c.ReadLeases = 3, false })
		Settle(t, nodes[0])
		Pause(t, time.Second)
		follows := func(n *cluster.Node) bool { return !n.Table().ShardOf("s").Local().Established() }
		n := nodes[slices.IndexFunc(nodes, follows)]
		leader := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return !follows(n) })]
		replicas, _ := n.Table().Searchers()
		defer n.Table().ShardOf("s").Local().StallApply()()
		Update(t, leader, "s", record.RequestID{}, Put("s", "ann", "leeds"))
		found, err := n.Table().SearchLocal(t.Context(), nameQuery(t, "ann"), cluster.Freshness{}, replicas)
		if !errors.Is(err, cluster.ErrUnavailable) {
			t.Errorf("found %v, %v", found.Matches, err)
		}
	})
}

// Two nodes of five are no majority, although the leader and its follower still reach each other.
func TestSearchNeedsAMajority(t *testing.T) {
	t.Parallel()
	for name, atLeader := range map[string]bool{"at the leader": true, "at a follower": false} {
		RunSimulated(t, name, func(t *testing.T) {
			links := map[string]*Link{}
			nodes := StartCluster(t, 5, WithCuttableLinks(links), func(c *cluster.Config) {
				c.Shards, c.Voters, c.ReadLeases = 6, 5, false
			})
			Settle(t, nodes[0])
			Pause(t, time.Second)
			slices.SortFunc(nodes, func(a, b *cluster.Node) int { return len(replicasLedBy(b, b)) - len(replicasLedBy(a, a)) })
			n := nodes[1]
			if atLeader {
				n = nodes[0]
			}
			replicas := replicasLedBy(n, nodes[0]) // five nodes lead six shards, so there are at least two
			search := func() error {
				_, err := n.Table().SearchLocal(t.Context(), nameQuery(t, "ann"), cluster.Freshness{}, replicas)
				return err
			}
			NoError(t, search())
			for _, other := range nodes[2:] {
				links[other.Identity().Node].SetCut(true)
				defer links[other.Identity().Node].SetCut(false)
			}
			began := time.Now()
			if err := search(); !errors.Is(err, cluster.ErrUnavailable) || time.Since(began) > shard.ConfirmTimeout {
				t.Errorf("a search of %d shards returned %v after %v", len(replicas), err, time.Since(began))
			}
		})
	}
}
