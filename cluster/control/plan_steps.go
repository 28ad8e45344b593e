package control

import (
	"context"
	"errors"
	"slices"
	"sync"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
)

// startSteps starts the next step of every move, and returns a function that waits for them all.
//
// The steps run at once, because one may take the whole round and must not keep the others from it. It may even depend
// on one of them: a new node can open a shard only once it follows the control group. A shard has at most one move, and
// the planner limits their number.
func (p *planner) startSteps(
	ctx context.Context, now placement.Placement, groups []placement.Group, nodes []placement.Node,
) (wait func() error) {
	var steps sync.WaitGroup
	errs := make([]error, len(now.Moves))
	for i, move := range now.Moves {
		at := slices.IndexFunc(groups, func(g placement.Group) bool { return g.Shard == move.Shard })
		if at < 0 {
			continue // the shard has no leader, or a member's health is uncertain
		}
		if shard, _ := now.Shard(move.Shard); groups[at].Index < shard.Configured {
			continue // a stale report from a deposed leader
		}
		steps.Go(func() { errs[i] = p.runStep(ctx, now, move, groups[at], nodes) })
	}
	return func() error {
		steps.Wait()
		return errors.Join(errs...)
	}
}

// runStep executes a move's next step, unless that step is a wait.
func (p *planner) runStep(
	ctx context.Context, now placement.Placement, m placement.Move, g placement.Group, nodes []placement.Node,
) error {
	step := m.Next(g, nodes)
	request := stepRequest{Shard: base.ShardID(m.Shard), Kind: step.Kind, Server: step.Server.String(), Index: g.Index}
	switch step.Kind {
	case placement.AddLearner:
		at := slices.IndexFunc(nodes, func(of placement.Node) bool { return of.Server() == step.Server })
		if at < 0 {
			return nil // Plan will abandon the move
		}
		// Raft rejects duplicate addresses, and a wiped node shares its address with its previous incarnation, which
		// may still be a voter. The transport ignores the suffix.
		request.Address = nodes[at].Addresses.Peer + "#" + nodes[at].Incarnation
		if err := p.steps.openAt(ctx, request.Server, OpenRequest{request.Shard, now.Version, m.ID}); err != nil {
			return err
		}
	case placement.HandOver:
		request.Server = ""
		if to, ok := now.HandOver(g, nodes); ok && to != step.Server {
			request.Server = to.String()
		}
	case placement.Promote, placement.Demote, placement.Remove:
	default:
		return nil // waiting for a replica or a node
	}
	p.log.Info("executing a step of a move", "move", m.ID, "shard", m.Shard, "step", string(step.Kind), "server", step.Server.String())
	return p.steps.stepAt(ctx, g.Leader.String(), request)
}
