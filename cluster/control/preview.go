package control

import (
	"fmt"
	"slices"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// Preview returns the moves that a change would cause, or the error that would reject it. It modifies nothing and
// contacts no other node, so it takes the disks to be as the last status found them.
func (g *Control) Preview(intent placement.Intent) (placement.Forecast, error) {
	e, nodes := g.Directory.Load(), g.poller.nodes()
	var asked []placement.Move
	var err error
	switch at := slices.IndexFunc(nodes, func(n placement.Node) bool { return n.ID == intent.Node }); {
	case intent.DataCentre != "" || intent.Verb == "maintenance":
		next := *e
		next.Nodes = nodes
		if err := next.changeCentres(intent, g.Now()); err != nil {
			return placement.Forecast{}, err
		}
		e = &next
	case intent.Verb == "replicas":
		next := *e
		next.Settings.Voters = min(intent.Replicas, len(nodes))
		e = &next
	case intent.Verb == "transfer":
		_, err = e.voter(intent.Shard, intent.To)
		return placement.Forecast{}, err
	case intent.Verb == "split":
		_, split, err := g.Sizing.withSplit(e.Placement, intent.Shard)
		return placement.Forecast{Split: split}, err
	case intent.Verb == "merge": // the survivor is chosen later, but the number of moves is the same
		p, merge, err := g.Sizing.withMerge(e.Placement, intent.Shard, intent.With)
		if err != nil {
			return placement.Forecast{}, err
		}
		outlook := placement.Simulate(p, nodes, g.previewSettings(e), g.Now())
		outlook.Moves = slices.DeleteFunc(outlook.Moves, func(m placement.Move) bool { return m.Shard != merge.Shard })
		outlook.Merge = merge
		return outlook, nil
	case intent.Verb == "move":
		remove, add, err := e.moveEndpoints(intent.From, intent.To)
		if err != nil {
			return placement.Forecast{}, err
		}
		move, err := buildMove(e.Placement, intent.Shard, remove, add)
		if err != nil {
			return placement.Forecast{}, err
		}
		asked = append(asked, move)
	case at < 0:
		err = fmt.Errorf("%w: %s", shard.ErrNoSuchNode, intent.Node)
	case intent.Verb == "add":
		nodes[at], err = g.Operator.added(nodes[at])
	case intent.Verb == "drain":
		nodes[at], err = g.Operator.draining(nodes[at])
	case intent.Verb == "remove":
		nodes[at].State = placement.Removed
	default:
		err = refuse("there is no dry run of that change")
	}
	if err != nil {
		return placement.Forecast{}, err
	}
	return placement.Simulate(e.Placement, nodes, g.previewSettings(e), g.Now(), asked...), nil
}

func (g *Control) previewSettings(e *ClusterState) placement.Settings {
	settings := e.Settings
	settings.Space = g.space.Load()
	return settings
}
