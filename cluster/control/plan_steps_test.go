package control

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"vertebra/cluster/placement"
)

// A new node can open a shard only once it follows the control group, whose move may be later in the list.
func TestAStepDoesNotWaitForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := threeVoters().Load()
		leader, added := state.Nodes[0].Server(), state.Nodes[2].Server()
		var groups []placement.Group
		for _, id := range []placement.ShardID{1, 0} {
			state.Placement.Moves = append(state.Placement.Moves, placement.Move{Shard: id, Add: added, As: placement.Voter})
			voter := placement.Replica{Shard: id, Server: leader, Role: placement.Voter}
			groups = append(groups, placement.Group{Shard: id, Leader: leader, Servers: []placement.Replica{voter}})
		}
		g := unconnected()
		g.Host.Server = added.String()
		follows, errOpened := make(chan struct{}), errors.New("the test ends the step here")
		g.planner.steps.open = func(ctx context.Context, req OpenRequest) error {
			if req.Shard == 0 {
				close(follows)
				return errOpened
			}
			select {
			case <-follows:
				return errOpened
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		round, cancel := context.WithTimeout(t.Context(), planTimeout)
		defer cancel()
		err := g.planner.startSteps(round, state.Placement, groups, state.Nodes)()
		if !errors.Is(err, errOpened) || round.Err() != nil {
			t.Errorf("both shards must be opened within the round: %v", err)
		}
	})
}
