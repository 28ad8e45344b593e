package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/lab/simnet"
	"vertebra/storage/record"
)

// A leader whose clock is a day ahead does not advance any shard's time, whether the clock is wrong at startup, jumps
// later, or has not been compared with its peers yet.
func TestFastClockDoesNotAdvanceShardTime(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const day = 24 * time.Hour
		clocks := map[string]*simnet.Clock{"n1": simnet.NewClock(), "n2": simnet.NewClock(), "n3": simnet.NewClock()}
		clocks["n1"].Shift(day)
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards, c.Clock = 3, clocks[c.NodeID] })
		check := func(when string) {
			t.Helper()
			for i := range 30 {
				subject := record.Subject(fmt.Sprint("s", i))
				Update(t, nodes[i%3], subject, record.RequestID{}, Put(subject, fmt.Sprint(when, i), "leeds"))
			}
			for _, n := range nodes {
				for _, s := range n.Table().Shards() {
					if at := time.UnixMicro(s.Local().State.Time()); time.Until(at) > shard.ClockTolerance {
						t.Fatalf("%s: the time of shard %d is %v", when, s.ID, at)
					}
				}
			}
		}
		check("from its start")
		reported := func(n *cluster.Node, ahead, behind bool) {
			t.Helper()
			Until(t, "everybody is told", func() bool {
				for _, asked := range nodes {
					if load := asked.Host().Peers.Loads()[n.Host().Server]; load.ClockAhead != ahead || load.ClockBehind != behind {
						return false
					}
				}
				return true
			})
		}
		reported(nodes[0], true, false)
		clocks["n1"].Shift(-day)
		reported(nodes[0], false, false)
		Until(t, "everybody has heard that all agree", func() bool { // two wrong clocks would be a majority
			for _, n := range nodes {
				others := n.Host().Clock.Peers()
				if others.Late.Sub(others.Early) > shard.ClockTolerance {
					return false
				}
			}
			return true
		})

		leader, _ := Leading(t, nodes)
		clock := clocks[leader.Identity().Node]
		clock.Shift(day)
		check("set while it leads")
		leader.Host().Clock.ObservePeers(nil)
		check("before it has heard anybody")

		clock.Shift(-2 * day)
		reported(leader, false, true)
		Until(t, "who is behind leads nothing", func() bool { return Led(leader) == 0 })
		check("behind")
	})
}
