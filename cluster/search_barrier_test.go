package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/lab/testenv"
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
				found, err := n.Search(client(t.Context(), 1, trace.FlagsSampled), nameQuery(t, "name1"), base.Freshness{})
				barriers := slices.DeleteFunc(c.of(1), func(s recordedSpan) bool { return s.Name != "cluster/proof" })
				return err == nil && len(found.Matches) == 1 && len(barriers) == 1
			})
		}
	})
}

// labelledGoroutines returns the number of goroutines that have a profiler label with the given value.
func labelledGoroutines(t *testing.T, value string) (total int) {
	var profile strings.Builder
	NoError(t, pprof.Lookup("goroutine").WriteTo(&profile, 1))
	lines := strings.Split(profile.String(), "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, "# labels:") && strings.Contains(line, `"`+value+`"`) {
			var count int
			_, err := fmt.Sscan(lines[i-1], &count)
			NoError(t, err)
			total += count
		}
	}
	return total
}

// While it waits for its barrier, a search has two goroutines of its own and at most three for each peer: one that queries
// the terms, one that sends the round and one that awaits it.
func TestSearchGoroutinesDoNotGrowWithShards(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{6, testenv.Size(18, 96)} {
		RunSimulated(t, fmt.Sprint(shards), func(t *testing.T) {
			links := map[string]*Link{}
			n := StartCluster(t, 3, WithCuttableLinks(links), func(c *cluster.Config) {
				c.Shards, c.ReadLeases = shards, false
			})[0]
			Settle(t, n)
			q, done := nameQuery(t, "ann"), make(chan error)
			var counts []int
			for range 10 { // a new leader is first checked by each replica alone
				Pause(t, time.Second)
				links["n1"].SetCut(true)
				go pprof.Do(t.Context(), pprof.Labels("test", t.Name()), func(ctx context.Context) {
					_, err := n.Search(ctx, q, base.Freshness{})
					done <- err
				})
				Pause(t, time.Nanosecond) // time passes only once the search is blocked
				count := labelledGoroutines(t, t.Name())
				links["n1"].SetCut(false)
				NoError(t, <-done)
				if count >= 2 && count <= 8 {
					return
				}
				counts = append(counts, count)
			}
			t.Errorf("the searches had %v goroutines, want 2 to 8", counts)
		})
	}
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
		found, err := n.Router().SearchLocal(t.Context(), nameQuery(t, "ann"), base.Freshness{}, replicas)
		if !errors.Is(err, base.ErrUnavailable) {
			t.Errorf("found %v, %v", found.Matches, err)
		}
	})
}

// Two nodes of five are no majority, although the leader and its follower still reach each other.
func TestSearchNeedsAMajority(t *testing.T) {
	checkNeedsMajority(t, func(t *testing.T, n *cluster.Node, replicas []*shard.Replica) error {
		_, err := n.Router().SearchLocal(t.Context(), nameQuery(t, "ann"), base.Freshness{}, replicas)
		return err
	})
}

func TestReadNeedsAMajority(t *testing.T) {
	checkNeedsMajority(t, func(t *testing.T, _ *cluster.Node, replicas []*shard.Replica) error {
		return replicas[0].ReadBarrier(t.Context())
	})
}

// checkNeedsMajority runs read on the replicas of one leader's shards, with a majority and without.
func checkNeedsMajority(t *testing.T, read func(*testing.T, *cluster.Node, []*shard.Replica) error) {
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
			NoError(t, read(t, n, replicas))
			for _, other := range nodes[2:] {
				links[other.Identity().Node].SetCut(true)
				defer links[other.Identity().Node].SetCut(false)
			}
			began := time.Now()
			if err := read(t, n, replicas); !errors.Is(err, base.ErrUnavailable) || time.Since(began) > shard.ConfirmTimeout {
				t.Errorf("reading %d shards returned %v after %v", len(replicas), err, time.Since(began))
			}
		})
	}
}

// A follower that showed a committed entry before its leader would let a later read at the leader go back in time.
func TestAFollowerShowsNothingBeforeItsLeader(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OneShard)
		Update(t, nodes[0], "ann", record.RequestID{}, Put("ann", "ann", "leeds"))
		Settle(t, nodes[0])
		PinLeader(t, nodes, 1, "n1")
		leader, follower := nodes[0].Table().Shards()[1].Local(), nodes[1].Table().Shards()[1].Local()
		resume := leader.StallApply()
		var writer sync.WaitGroup
		defer writer.Wait()
		defer resume()
		writer.Go(func() { _, _ = nodes[0].Update(t.Context(), "ann", record.RequestID{}, Put("ann", "ann", "york")) })
		Until(t, "the follower has applied more than the leader shows", func() bool {
			return follower.FedIndex() > leader.Visible.Load()
		})
		if shown, allowed := follower.Visible.Load(), leader.Visible.Load(); shown > allowed {
			t.Errorf("the follower shows entry %d, and the leader only %d (still leading: %v)", shown, allowed, leader.Established())
		}
	})
}
