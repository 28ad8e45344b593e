package e2e

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
)

// applyIntent makes the change that a dry run describes.
func applyIntent(ctx context.Context, n *cluster.Node, intent placement.Intent) (err error) {
	switch {
	case intent.DataCentre != "" || intent.Verb == "maintenance":
		err = n.Control().Centres.ChangeCentres(ctx, intent)
	case intent.Verb == "transfer":
		err = n.TransferLeader(ctx, intent.Shard, intent.To)
	case intent.Verb == "move":
		_, err = n.MoveReplica(ctx, intent.Shard, intent.From, intent.To)
	case intent.Verb == "cancel":
		_, err = n.CancelMove(ctx, intent.Shard)
	case intent.Verb == "split":
		_, err = n.SplitShard(ctx, intent.Shard)
	case intent.Verb == "merge":
		_, err = n.MergeShards(ctx, intent.Shard, intent.With)
	case intent.Verb == "add":
		err = n.AddNode(ctx, intent.Node)
	case intent.Verb == "drain":
		err = n.DrainNode(ctx, intent.Node)
	}
	return err
}

func TestDryRunHasTheVerdictOfItsChange(t *testing.T) {
	states := map[string]struct {
		stopped  int
		draining bool
	}{"healthy": {}, "n3 is lost": {stopped: 1}, "n3 is draining": {draining: true}, "two are stopped": {stopped: 2}}
	// The changes of one list do not affect each other's verdicts.
	lists := map[string][]placement.Intent{
		"leaders and a split": {
			{Verb: "transfer", Shard: 1, To: "n3"}, {Verb: "transfer", Shard: 1, To: "n2"}, {Verb: "transfer", Shard: 1, To: "n9"},
			{Verb: "maintenance", Window: time.Hour}, {Verb: "split", Shard: 0}, {Verb: "split", Shard: 2},
		},
		"a merge": {{Verb: "merge", Shard: 1, With: 1}, {Verb: "move", Shard: 1, To: "n2"}, {Verb: "merge", Shard: 1, With: 2}},
		"a move":  {{Verb: "remove", DataCentre: "dc-n3"}, {Verb: "move", Shard: 1, From: "n3"}},
		"nodes":   {{Verb: "add", Node: "n3"}, {Verb: "drain", Node: "n9"}, {Verb: "drain", Node: "n3"}},
		"centres": {{Verb: "add", DataCentre: "dc-n3"}, {Verb: "drain", DataCentre: "dc-n3"}},
	}
	for stateName, state := range states {
		for listName, intents := range lists {
			RunSimulated(t, stateName+"/"+listName, func(t *testing.T) {
				nodes := StartCluster(t, 3, TwoShards)
				Settle(t, nodes[0])
				if state.draining {
					NoError(t, nodes[0].DrainNode(t.Context(), "n3"))
				}
				for _, n := range slices.Backward(nodes[3-state.stopped:]) {
					CloseNode(t, n)
				}
				Pause(t, 30*time.Second)
				for _, intent := range intents {
					_, dry := nodes[0].Preview(intent)
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					err := applyIntent(ctx, nodes[0], intent)
					cancel()
					if (dry == nil) != (err == nil) {
						t.Errorf("%+v: the dry run returns %v, and the change %v", intent, dry, err)
					}
					if state.draining && intent.Verb == "transfer" && intent.To == "n3" && err == nil {
						t.Error("a draining node was made a leader")
					}
					Pause(t, time.Second)
				}
			})
		}
	}
}

// While n3 is down, exactly the moves whose dry run says so are held. Once cancelled, they never happen.
func TestHeldMoveIsForeseenAndCancelled(t *testing.T) {
	for name, c := range map[string]struct {
		from, to string
		held     bool
	}{
		"a live voter leaves": {"n2", "", true}, "a live voter is replaced": {"n2", "n4", true},
		"the dead voter is replaced": {"n3", "n4", false},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			nodes := StartCluster(t, 3, OneShard)
			n := nodes[0]
			Settle(t, n)
			Join(t, n, NetworkConfig(t, t.TempDir(), "n4", OneShard))
			Settle(t, n)
			status := func() placement.Status {
				s, err := n.Status(t.Context())
				NoError(t, err)
				return s
			}
			CloseNode(t, nodes[2])
			Pause(t, 30*time.Second)
			before, _ := status().Shard(1)
			move := placement.Intent{Verb: "move", Shard: 1, From: c.from, To: c.to}
			forecast, err := n.Preview(move)
			NoError(t, err, applyIntent(t.Context(), n, move))
			Pause(t, 30*time.Second)
			moves := status().Moves
			held := len(moves) == 1 && moves[0].Step.Kind == placement.Hold
			if held != c.held || strings.Contains(forecast.Waits, "wait for n3") != c.held {
				t.Fatalf("the dry run says %q, and the moves are %+v", forecast.Waits, moves)
			}

			cancel := placement.Intent{Verb: "cancel", Shard: 1}
			_, dry := n.Preview(cancel)
			if err := applyIntent(t.Context(), n, cancel); (dry == nil) != held || (err == nil) != held {
				t.Fatalf("the dry run of the cancellation returns %v, and the change %v", dry, err)
			}
			if !held {
				return
			}
			Upgrade(t, nodes[2], n, OneShard)
			Settle(t, n)
			after, _ := status().Shard(1)
			untouched := c.to != "" || after.Configured == before.Configured
			isSame := func(a, b placement.ReplicaStatus) bool { return a.Node == b.Node && a.Role == b.Role }
			if !untouched || !slices.EqualFunc(before.Replicas, after.Replicas, isSame) {
				t.Errorf("the shard was %+v, and is %+v", before, after)
			}
		})
	}
}
