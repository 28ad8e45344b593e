package e2e

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// readFor reads at a node from several goroutines until the context ends. It returns the duration of the slowest read
// and the errors of those that failed.
func readFor(ctx context.Context, t testing.TB, n *cluster.Node, subject record.Subject, readers int) (longest time.Duration, failed []error) {
	var mu sync.Mutex
	var reading sync.WaitGroup
	for range readers {
		reading.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				v, err := n.View(context.Background(), subject, base.Freshness{})
				if err == nil {
					v.Close()
				}
				mu.Lock()
				longest = max(longest, time.Since(began))
				if err != nil {
					failed = append(failed, err)
				}
				mu.Unlock()
				ThinkTime(t, testenv.Size(50*time.Millisecond, 10*time.Millisecond))
			}
		})
	}
	reading.Wait()
	return longest, failed
}

// On a partitioned leader or follower, reads fail after about ConfirmTimeout, before clients time out. The majority
// elects a leader within that time, so its reads succeed.
func TestReadsWhereANodeIsCutOff(t *testing.T) {
	t.Parallel()
	for name, ofLeader := range map[string]bool{"a follower": false, "the leader": true} {
		RunSimulated(t, name, func(t *testing.T) {
			lines := map[string]*Link{}
			nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards = 1 }, WithCuttableLinks(lines))
			Populate(t, nodes[0], 3)
			Settle(t, nodes[0])
			gone, subject := Leading(t, nodes)
			if !ofLeader {
				for _, n := range nodes {
					if n != gone {
						gone = n
						break
					}
				}
			}
			t.Cleanup(func() { lines[gone.Identity().Node].SetCut(false) })
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			lines[gone.Identity().Node].SetCut(true)
			led, leaderless := time.Now(), time.Duration(0)
			var reading sync.WaitGroup
			reading.Go(func() {
				for ctx.Err() == nil {
					leaderless = max(leaderless, time.Since(led))
					for _, n := range nodes {
						if r := n.Table().ShardOf(subject).Local(); n != gone && r.Established() {
							led = time.Now()
						}
					}
					Pause(t, 5*time.Millisecond)
				}
			})
			failures := make([][]error, len(nodes))
			for i, n := range nodes {
				reading.Go(func() {
					longest, failed := readFor(ctx, t, n, subject, 8)
					failures[i] = failed
					if longest > shard.ConfirmTimeout+time.Second {
						t.Errorf("%s: a read took %v", n.Identity().Node, longest)
					}
					t.Logf("%s: the longest read took %v, %d failed", n.Identity().Node, longest, len(failed))
				})
			}
			reading.Wait()
			// Reads may fail if a split vote makes the election take longer than a read waits.
			inTime := leaderless < shard.ConfirmTimeout-500*time.Millisecond
			t.Logf("without a leader for %v at most", leaderless)
			for i, n := range nodes {
				for _, err := range failures[i] {
					if !errors.Is(err, base.ErrUnavailable) || n != gone && inTime {
						t.Fatalf("%s: %v", n.Identity().Node, err)
					}
				}
				if n == gone && len(failures[i]) == 0 {
					t.Error("no read failed where nobody can be asked")
				}
			}
		})
	}
}
