package control

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"vertebra/cluster/membership"
)

// awaitNoSiblings holds up the first start of a node that was restored alone, for as long as its join addresses lead to
// another cluster with the same parent. Each would otherwise accept writes that the other never sees. An address that
// does not respond is no obstacle, because the nodes that will join this one have yet to start.
func (s *startup) awaitNoSiblings(ctx context.Context) error {
	gossip := s.peers.Gossip
	if gossip != nil {
		if err := gossip.Probe(ctx, s.config.Network.Join); err != nil {
			return err
		}
		err := s.awaitReasons(ctx, func() []string {
			return siblingReasons(s.identity.Node, s.formed.Parent, gossip.Siblings(s.formed.Parent))
		})
		if err != nil {
			return err
		}
	}
	s.formed.Unstarted = false
	return s.saveFormation(s.formed)
}

// siblingReasons says which data directories to empty, so that only one cluster remains. All the nodes give the same
// advice: keep a cluster that has started, or else the node with the lowest ID.
func siblingReasons(self string, parent uint64, siblings []membership.Member) []string {
	if len(siblings) == 0 {
		return nil
	}
	var others, started []string
	waiting := []string{self}
	for _, m := range siblings {
		others = append(others, m.ID)
		if m.Restoring {
			waiting = append(waiting, m.ID)
		} else {
			started = append(started, m.ID)
		}
	}
	slices.Sort(waiting)
	if len(started) == 0 {
		started, waiting = waiting[:1], waiting[1:]
	}
	return []string{fmt.Sprintf("this node and %s were restored separately from cluster %x, and would be separate clusters: "+
		"keep %s, and stop %s, empty their data directories and start them again; or restore all nodes with --nodes",
		strings.Join(others, ", "), parent, strings.Join(started, ", "), strings.Join(waiting, ", "))}
}
