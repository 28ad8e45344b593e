package cluster

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// wallClock is a machine's clock that is set while the machine runs.
type wallClock struct {
	shard.SystemClock
	by atomic.Int64
}

func (c *wallClock) Now() time.Time { return setClock{by: time.Duration(c.by.Load())}.Now() }

// A machine whose clock is a day ahead leads, and no shard's time goes with it: whether it starts so,
// is set while it leads, or has not heard yet what time it is elsewhere.
func TestAClockThatIsAheadMovesNoTime(t *testing.T) {
	t.Parallel()
	const day = int64(24 * time.Hour)
	clocks := map[string]*wallClock{"n1": {}, "n2": {}, "n3": {}}
	clocks["n1"].by.Store(day)
	nodes := startCluster(t, 3, func(c *Config) { c.Shards, c.Clock = 3, clocks[c.NodeID] })
	check := func(when string) {
		t.Helper()
		for i := range 30 {
			subject := record.Subject(fmt.Sprint("s", i))
			decide(t, nodes[i%3], subject, record.RequestID{}, put(subject, fmt.Sprint(when, i), "leeds"))
		}
		for _, n := range nodes {
			for _, s := range n.Shards() {
				if at := time.UnixMicro(s.Held.Load().State.Time()); time.Until(at) > shard.ClockTolerance {
					t.Fatalf("%s: the time of shard %d is %v", when, s.ID, at)
				}
			}
		}
	}
	check("from its start")
	told := func(n *Node, ahead, behind bool) {
		t.Helper()
		until(t, "everybody is told", func() bool {
			for _, asked := range nodes {
				if load := asked.Peers.Loads()[n.Server]; load.ClockAhead != ahead || load.ClockBehind != behind {
					return false
				}
			}
			return true
		})
	}
	told(nodes[0], true, false)
	clocks["n1"].by.Store(0)
	told(nodes[0], false, false)
	until(t, "everybody has heard that all agree", func() bool { // two wrong clocks of three are most
		for _, n := range nodes {
			others := n.Clock.Others.Load()
			if others.Late.Sub(others.Early) > shard.ClockTolerance {
				return false
			}
		}
		return true
	})

	leader, _ := leading(t, nodes)
	clock := clocks[leader.identity.Node]
	clock.by.Store(day)
	check("set while it leads")
	leader.Clock.Others.Store(nil)
	check("before it has heard anybody")

	clock.by.Store(-day)
	told(leader, false, true)
	until(t, "who is behind leads nothing", func() bool { return led(leader) == 0 })
	check("behind")
}
