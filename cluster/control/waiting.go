package control

import (
	"fmt"
	"strings"
	"time"

	"vertebra/cluster/membership"
)

// firstWaitWarning is how long startup may wait for peers before it logs a warning, and waitWarningEvery is the repeat
// interval. Nodes that start together connect sooner than that.
const (
	firstWaitWarning = 5 * time.Second
	waitWarningEvery = time.Minute
)

// reportWaiting reports why startup is blocked, to the log and to OnWaiting, until the returned function is called.
// Otherwise a wrong join address would look like a hang.
func (s *startup) reportWaiting(why func() string) (stop func()) {
	ended := make(chan struct{})
	s.host.Background.Run(func() {
		for wait, reported := firstWaitWarning, ""; ; {
			select {
			case <-s.host.Clock.Base.After(min(wait, firstWaitWarning)):
			case <-ended:
				return
			case <-s.host.Background.Ctx.Done():
				return
			}
			now := why()
			if wait -= firstWaitWarning; now == reported && wait > 0 {
				continue
			}
			reported, wait = now, waitWarningEvery
			s.host.Log.Warn("the node is not in a cluster yet", "waiting", now)
			if notify := s.config.Network.OnWaiting; notify != nil {
				notify(now)
			}
		}
	})
	return func() { close(ended) }
}

// joinWaitReason describes the wait for a first gossip peer.
func (s *startup) joinWaitReason() string {
	why := "no node answers at the gossip addresses to join"
	if err := s.peers.Gossip.JoinError(); err != nil {
		why += ": " + strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	return why
}

// bootstrapWaitReason describes the wait for the other bootstrap nodes.
func (s *startup) bootstrapWaitReason() string {
	if by := s.peers.Gossip.SuspendedBy(); by != "" {
		return by + " belongs to a cluster that included this node, whose data directory is now empty or not mounted: this node will not form a new cluster, and waits for " + by + " to let it in"
	}
	if restored := s.peers.Gossip.RestoringNode(); restored != "" {
		return restored + " was restored from a backup and has yet to start: this node will not form an empty cluster beside it; see the log of " + restored
	}
	if seed := s.peers.Gossip.MissingSeed(); seed != "" {
		return seed + ", the first join address, does not respond and may belong to an existing cluster: this node will not form a new one without it"
	}
	return fmt.Sprintf("%d nodes are needed to form the cluster; found %s", s.config.Network.Expect, strings.Join(s.others(s.identity.Node), ", "))
}

// others appends the IDs of the live peers to ids.
func (s *startup) others(ids ...string) []string {
	for _, m := range s.peers.Gossip.Members() {
		if m.ID != s.identity.Node && m.Liveness == membership.Alive {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
