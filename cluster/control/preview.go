package control

import (
	"fmt"
	"slices"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
)

// Preview returns the moves that a change would cause, or the error that would reject it. It modifies nothing and
// contacts no other node, so it takes the disks to be as the last status found them.
func (g *Control) Preview(intent placement.Intent) (placement.Forecast, error) {
	forecast, err := g.forecast(intent)
	if err != nil {
		return forecast, err
	}
	// Gossip is slow to give up on a node if few others remain to confirm it, so the node's own contact counts too.
	if err := g.Monitor.CheckMajority(); err != nil {
		return placement.Forecast{}, err
	}
	needed := []placement.ShardID{0} // every change is a write to the control group
	switch intent.Verb {
	case "transfer":
		needed = append(needed, intent.Shard)
	case "merge":
		needed = append(needed, intent.Shard, intent.With)
	}
	for _, id := range needed {
		if err := g.requireMajority(id); err != nil {
			return placement.Forecast{}, err
		}
	}
	return forecast, nil
}

// requireMajority returns an error unless most of a shard's voters respond.
func (g *Control) requireMajority(id placement.ShardID) error {
	e, voters, alive := g.Directory.Load(), 0, 0
	for _, r := range e.Placement.ReplicasOf(id) {
		if r.Role != placement.Voter {
			continue
		}
		voters++
		if known, _ := e.Node(r.Server.Node); known.State != placement.Lost && g.Operator.alive(r.Server) {
			alive++
		}
	}
	if 2*alive > voters {
		return nil
	}
	name := fmt.Sprintf("shard %d", id)
	if id == 0 {
		name = "the control group"
	}
	return fmt.Errorf("the change needs %s, and only %d of its %d voters respond", name, alive, voters)
}

// forecast is like Preview, but assumes that every shard has a majority.
func (g *Control) forecast(intent placement.Intent) (placement.Forecast, error) {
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
		_, err = g.Operator.transferTarget(e, intent.Shard, intent.To)
		return placement.Forecast{}, err
	case intent.Verb == "cancel":
		_, move, err := withoutMove(e.Placement, intent.Shard)
		return placement.Forecast{Cancelled: move}, err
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
		err = fmt.Errorf("%w: %s", base.ErrNoSuchNode, intent.Node)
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
