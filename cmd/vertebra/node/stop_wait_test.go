package node

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/placement"
)

// statusOfVoters returns n1's status of one shard. The voters are separated by spaces, and ! marks one that is down.
func statusOfVoters(voters string) placement.Status {
	var shard placement.ShardStatus
	s := placement.Status{From: "n1", Replicas: 3}
	for voter := range strings.FieldsSeq(voters) {
		id, down := strings.CutSuffix(voter, "!")
		shard.Replicas = append(shard.Replicas, placement.ReplicaStatus{Node: id, Role: placement.Voter, Up: !down})
		s.Nodes = append(s.Nodes, placement.NodeStatus{Node: placement.Node{ID: id, State: placement.Active}, Up: !down})
		if !down {
			shard.Alive++
			shard.Leader = id
		}
	}
	s.Shards = []placement.ShardStatus{shard}
	return s
}

func TestStopWait(t *testing.T) {
	const change, limit = 10 * time.Second, time.Hour
	for name, test := range map[string]struct {
		before, after string
		want          time.Duration
	}{
		"all voters are up":              {"n1 n2 n3", "n1 n2 n3", 0},
		"another voter returns":          {"n1 n2 n3!", "n1 n2 n3", change},
		"another voter stays down":       {"n1 n2 n3!", "n1 n2 n3!", limit},
		"five voters can spare two":      {"n1 n2 n3 n4 n5!", "n1 n2 n3 n4 n5!", 0},
		"the node has no vote":           {"n2 n3 n4!", "n2 n3 n4!", 0},
		"the only voter":                 {"n1", "n1", 0},
		"the majority is lost anyway":    {"n1 n2! n3!", "n1 n2! n3!", stopDespiteOutage},
		"a second voter is briefly slow": {"n1 n2! n3!", "n1 n2 n3!", limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			node := Running{Status: func(context.Context) (placement.Status, error) {
				if time.Since(began) < change {
					return statusOfVoters(test.before), nil
				}
				return statusOfVoters(test.after), nil
			}}
			err := node.awaitSafeStop(t.Context(), limit, slog.New(slog.DiscardHandler))
			if got := time.Since(began); err != nil || got != test.want {
				t.Errorf("%s: got %v after %v, want %v", name, err, got, test.want)
			}
		})
	}
}
