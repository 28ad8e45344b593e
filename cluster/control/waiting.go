package control

import (
	"fmt"
	"strings"
	"time"

	"vertebra/cluster/membership"
)

// waitsQuietly is how long startup may wait for peers before it logs a warning, and waitsAgain is the repeat interval.
// Nodes that start together connect sooner than that.
const (
	waitsQuietly = 5 * time.Second
	waitsAgain   = time.Minute
)

// reportWaiting reports why startup is blocked, to the log and to OnWaiting, until the returned function is called. Otherwise a
// wrong join address would look like a hang.
func (g startup) reportWaiting(why func() string) (over func()) {
	ended := make(chan struct{})
	g.control.Host.Background.Run(func() {
		for wait, told := waitsQuietly, ""; ; {
			select {
			case <-g.control.Host.Clock.Base.After(min(wait, waitsQuietly)):
			case <-ended:
				return
			case <-g.control.Host.Background.Ctx.Done():
				return
			}
			now := why()
			if wait -= waitsQuietly; now == told && wait > 0 {
				continue
			}
			told, wait = now, waitsAgain
			g.control.Host.Log.Warn("the node is not in a cluster yet", "waiting", now)
			if tell := g.control.config.Network.OnWaiting; tell != nil {
				tell(now)
			}
		}
	})
	return func() { close(ended) }
}

// joinWaitReason describes the wait for a first gossip peer.
func (g startup) joinWaitReason() string {
	why := "no node answers at the gossip addresses to join"
	if err := g.control.Connections.Gossip.JoinError(); err != nil {
		why += ": " + strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	return why
}

// bootstrapWaitReason describes the wait for the other bootstrap nodes.
func (g startup) bootstrapWaitReason() string {
	if by := g.control.Connections.Gossip.SuspendedBy(); by != "" {
		return by + " belongs to a cluster that included this node, whose data directory is now empty or not mounted: this node will not form a new cluster, and waits for " + by + " to let it in"
	}
	if seed := g.control.Connections.Gossip.MissingSeed(); seed != "" {
		return seed + ", the first join address, does not respond and may belong to an existing cluster: this node will not form a new one without it"
	}
	return fmt.Sprintf("%d nodes are needed to form the cluster; found %s", g.control.config.Network.Expect, strings.Join(g.others(g.control.identity.Node), ", "))
}

// others appends the IDs of the live peers to ids.
func (g startup) others(ids ...string) []string {
	for _, m := range g.control.Connections.Gossip.Members() {
		if m.ID != g.control.identity.Node && m.Liveness == membership.Alive {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
