package simulation

import (
	"context"
	"net"
	"slices"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// missedMerge is the fault of a node that is stopped during a merge, and returns to a slow copy. A plan with -splits ends
// with it.
const missedMerge = "away during a merge"

// missMerge checks that the other nodes serve during the copy, although an operator wants the returning node to lead,
// and that no status counts its vote.
func (b injection) missMerge() bool {
	witness := b.w.others(b.m)[0]
	b.m.off()
	var merge placement.Merge
	merged := b.operate(10*time.Second, func(ctx context.Context, node *cluster.Node) (err error) {
		merge, err = b.mergeAny(ctx, node)
		return err
	})
	b.w.sleep(10 * time.Second)
	b.m.slowCopies.Store(true)
	defer b.m.slowCopies.Store(false)
	b.m.on()
	copies := func() bool {
		node := b.m.running()
		return node != nil && slices.ContainsFunc(node.Table().Shards(), func(s *shard.Shard) bool {
			r := s.Local()
			return placement.ShardID(s.ID) == merge.Into && r != nil && r.LacksState()
		})
	}
	for limit := b.w.bus.Now() + 30*time.Second; !copies(); b.w.sleep(50 * time.Millisecond) {
		if !merged || b.w.bus.Now() > limit {
			return false // the node has no replica of the shards, or the merge waited for it
		}
	}
	for range 3 {
		_ = witness.ask(func(ctx context.Context, node *cluster.Node) error {
			s, err := node.Status(ctx)
			if err == nil && s.Healthy && s.Replicas == 3 && copies() {
				b.w.report("stop not safe", "%s lacks shard %d, but the status is:\n%s", b.m.name, merge.Into, s.Text())
			}
			return node.TransferLeader(ctx, merge.Into, b.m.name) // it is rejected until the copy ends
		})
		b.w.sleep(time.Second)
	}
	b.w.checkWritable("not served", witness, b.Kind)
	return true
}

// dialPeer connects to another node. While slowCopies is set, the connections of snapshots receive nothing.
func (m *machine) dialPeer(ctx context.Context, address string) (net.Conn, error) {
	conn, err := m.host.Dial(ctx, address)
	if err != nil || !m.slowCopies.Load() {
		return conn, err
	}
	return &copyConn{Conn: conn, machine: m}, nil
}

// copyConn is a connection that stalls if its greeting announces a stream.
type copyConn struct {
	net.Conn
	machine *machine
	greeted bool
}

func (c *copyConn) Write(p []byte) (int, error) {
	const classOffset, classStream = 8, 1
	isStream := !c.greeted && len(p) > classOffset && p[classOffset] == classStream
	c.greeted = true
	for isStream && c.machine.slowCopies.Load() {
		c.machine.world.sleep(time.Second)
	}
	return c.Conn.Write(p)
}
