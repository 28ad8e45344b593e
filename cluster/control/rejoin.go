package control

import (
	"errors"
	"fmt"

	"vertebra/cluster/placement"
)

// Rejoining returns an error while a node has replaced its disk and the votes of its former disk are still missing.
// An orchestrator that replaces machines one at a time waits for nothing but readiness. If it went on now, shards
// would lose their majority for good. A node that only waits for `cluster add` is not rejoining.
func (e *ClusterState) Rejoining(self placement.Server) error {
	known, _ := e.Node(self.Node)
	if known.Server() != self {
		return errors.New("the node has not caught up with the control group")
	}
	if shards := missingVotes(e.Placement, known); shards > 0 {
		return fmt.Errorf("the node has a new disk and does not vote yet in %d of its shards: stop no other node", shards)
	}
	return nil
}

// missingVotes counts the shards in which an earlier incarnation of a node is a voter, is being replaced as one, or
// has left a vacancy. A move removes a dead voter before it promotes the successor, so the replicas alone do not tell.
func missingVotes(p placement.Placement, node placement.Node) int {
	self := node.Server()
	isFormer := func(s placement.Server) bool { return s.Node == self.Node && s != self }
	shards := map[placement.ShardID]bool{}
	for _, r := range p.Replicas {
		if isFormer(r.Server) && r.Role == placement.Voter {
			shards[r.Shard] = true
		}
	}
	for _, m := range p.Moves {
		if isFormer(m.Remove) && m.As == placement.Voter {
			shards[m.Shard] = true
		}
	}
	for _, v := range p.Vacancies {
		if v.Node == node.ID && node.State != placement.Joining {
			shards[v.Shard] = true
		}
	}
	return len(shards)
}
