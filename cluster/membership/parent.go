package membership

import (
	"context"
	"slices"
	"sync"
)

// SetParent changes this node's [Node.Parent] and [Node.Restoring]. The next call of [Gossip.SetCluster] announces them.
func (g *Gossip) SetParent(parent uint64, restoring bool) {
	g.publisher.change(func(c *nodeMeta) { c.node.Parent, c.node.Restoring = parent, restoring })
}

// Siblings returns the other live nodes, of any cluster, that have the given parent. They are sorted by ID.
func (g *Gossip) Siblings(parent uint64) []Member {
	members := slices.DeleteFunc(g.Members(), func(m Member) bool { return m.Liveness != Alive })
	all := slices.Clone(members)
	for _, foreign := range g.ForeignNodes() {
		// A foreign node that has returned as a member at the same address has had its data directory emptied.
		emptied := slices.ContainsFunc(members, func(m Member) bool { return m.Address == foreign.Address })
		if !emptied {
			all = append(all, foreign)
		}
	}
	all = slices.DeleteFunc(all, func(m Member) bool {
		return m.Parent != parent || m.ID == g.config.Node.ID && m.Incarnation == g.config.Node.Incarnation
	})
	slices.SortFunc(all, byID)
	return all
}

// RestoringNode returns the ID of a live member that waits to start from a backup, or "". No empty cluster is
// bootstrapped beside it.
func (g *Gossip) RestoringNode() string {
	for _, m := range g.Members() {
		if m.Restoring && m.Liveness == Alive {
			return m.ID
		}
	}
	return ""
}

// Probe contacts each address once, and returns when all have responded or failed, or when ctx is done. As after
// [Gossip.Join], the addresses are retried in the background.
func (g *Gossip) Probe(ctx context.Context, addresses []string) error {
	g.joining.Store(&addresses)
	var probing sync.WaitGroup
	for _, address := range addresses {
		probing.Go(func() { _, _ = g.exchangeState(address) }) // memberlist logs the error
	}
	done := make(chan struct{})
	go func() {
		probing.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
