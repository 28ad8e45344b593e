package cluster_test

import (
	"net"
	"slices"
	"sync"
	"testing"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// linkSet holds a Link for each pair of calling node and target address.
type linkSet struct {
	mu    sync.Mutex
	lines map[string]*Link
}

func (w *linkSet) line(from, to string) *Link {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.lines[from+" "+to]
	if l == nil {
		l = NewLink()
		w.lines[from+" "+to] = l
	}
	return l
}

func (w *linkSet) lay(c *cluster.Config) {
	from := c.NodeID
	WrapDialled(c, func(conn net.Conn, address string) net.Conn { return w.line(from, address).Wrap(conn) })
}

// set cuts or restores the link between two nodes.
func (w *linkSet) set(a, b *cluster.Node, cut bool) {
	w.line(a.Identity().Node, b.Config().Network.PeerAddress).SetCut(cut)
	w.line(b.Identity().Node, a.Config().Network.PeerAddress).SetCut(cut)
}

// A voter that is cut off from its leader, but alive in gossip, misses the promotion of a new voter and would not vote
// for it. The old voter must therefore stay until that one has caught up.
func TestAShardOutlivesItsLeaderWhileAVoterIsBehind(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		between := &linkSet{lines: map[string]*Link{}}
		nodes := StartCluster(t, 4, between.lay, func(c *cluster.Config) { c.Shards, c.Voters = 1, 3 })
		Populate(t, nodes[0], 3)
		Settle(t, nodes[0])
		leader, subject := Leading(t, nodes)
		if err := leader.TransferLeader(t.Context(), 1, leader.Identity().Node); err != nil { // pin the leadership
			t.Fatal(err)
		}
		var voters []*cluster.Node
		var free *cluster.Node
		for _, n := range nodes {
			switch {
			case n == leader:
			case slices.Contains(LocalShards(n), 1):
				voters = append(voters, n)
			default:
				free = n
			}
		}
		behind, leaves := voters[0], voters[1]
		Until(t, "who plans reaches both", func() bool {
			for _, n := range []*cluster.Node{leaves, free} {
				_ = leader.TransferLeader(t.Context(), 0, n.Identity().Node) // fails for a non-voter
				if n.Table().Shards()[0].Local().Established() && leader.Table().Shards()[1].Local().Established() {
					return true
				}
			}
			return false
		})
		t.Cleanup(func() {
			for _, n := range nodes {
				between.set(leader, n, false)
			}
		})
		between.set(leader, behind, true)
		move, err := leaves.MoveReplica(t.Context(), 1, leaves.Identity().Node, free.Identity().Node)
		if err != nil {
			t.Fatal(err)
		}
		Until(t, "the move is over, or waits", func() bool {
			status, err := leaves.Status(t.Context())
			at := slices.IndexFunc(status.Moves, func(m placement.MoveStatus) bool { return m.Shard == 1 })
			known := leaves.Control().Directory.Load().Placement.NextMove > move.ID
			return err == nil && known && (at < 0 || status.Moves[at].Step.Kind == placement.Hold)
		})
		for _, n := range nodes { // fail without transferring leadership
			between.set(leader, n, true)
		}
		Update(t, free, subject, record.RequestID{}, Put(subject, "after", "leeds"))
	})
}
