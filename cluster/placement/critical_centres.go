package placement

import (
	"fmt"
	"maps"
	"slices"
)

// criticalCentres returns a note for each data centre whose loss would stop a shard that can commit now. It judges as
// [Status.Losses] does. It returns none if all voters are in one data centre, because the operator has chosen that.
func (s Status) criticalCentres() (found []Problem) {
	members := map[string][]string{}
	for _, n := range s.Nodes {
		members[n.DataCentre] = append(members[n.DataCentre], n.ID)
	}
	stops := map[string][]ShardID{} // has a key for each data centre with a voter
	for _, shard := range withNodeLags(s.Shards) {
		commits := s.quorumWithout(shard, nil, lastingLag).commits
		for _, centre := range shard.votingCentres() {
			ids := stops[centre]
			if commits && !s.quorumWithout(shard, members[centre], lastingLag).reliable {
				ids = append(ids, shard.ID)
			}
			stops[centre] = ids
		}
	}
	if len(stops) < 2 {
		return nil
	}
	for _, centre := range slices.Sorted(maps.Keys(stops)) {
		if ids := stops[centre]; len(ids) > 0 {
			text := fmt.Sprintf("the loss of data centre %s would stop writes to %s", centre, shardNames(ids))
			found = append(found, Problem{Severity: Note, Shards: ids, Text: text})
		}
	}
	return found
}

// votingCentres returns the data centres that have a voter of the shard.
func (s ShardStatus) votingCentres() (centres []string) {
	for _, r := range s.with(Voter) {
		if r.DataCentre != "" && !slices.Contains(centres, r.DataCentre) {
			centres = append(centres, r.DataCentre)
		}
	}
	return centres
}

// criticalCentres returns the texts of [Status.criticalCentres] for the placement that the draft describes.
func (d *draft) criticalCentres() (texts []string) {
	var s Status
	for _, n := range d.nodes {
		s.Nodes = append(s.Nodes, NodeStatus{Node: n, Up: !n.Down})
	}
	for _, shard := range d.shards {
		replicas := replicaStatuses(Group{Servers: d.replicas[shard.ID]}, d.nodes)
		s.Shards = append(s.Shards, ShardStatus{Shard: shard, Replicas: replicas})
	}
	for _, p := range s.criticalCentres() {
		texts = append(texts, p.Text)
	}
	return texts
}
