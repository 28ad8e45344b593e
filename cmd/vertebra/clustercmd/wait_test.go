package clustercmd

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// --wait reports an obstacle that may clear by itself, and keeps waiting.
func TestClusterWaitToleratesTemporaryBlocks(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*placement.Status)
		stuck  bool
	}{
		"nothing can change":        {func(*placement.Status) {}, true},
		"the node itself is down":   {func(s *placement.Status) { s.Nodes[0].Up = false }, true},
		"another is restarted":      {func(s *placement.Status) { s.Nodes[1].Up = false }, false},
		"another is lost":           {func(s *placement.Status) { s.Nodes[1].State, s.Nodes[1].Up = placement.Lost, false }, false},
		"another was removed":       {func(s *placement.Status) { s.Nodes[1].State, s.Nodes[1].Up = placement.Removed, false }, true},
		"another has a full disk":   {func(s *placement.Status) { s.Nodes[1].Busy.ReadOnly = true }, false},
		"other shards are moved":    {func(s *placement.Status) { s.Settled = false }, false},
		"another waits to be added": {func(s *placement.Status) { s.Nodes[1].State = placement.Joining }, true},
	} {
		s := placement.Status{
			Settled:  true,
			Shards:   []placement.ShardStatus{{Shard: placement.Shard{ID: 1}, Replicas: []placement.ReplicaStatus{{Node: "n1", Role: placement.Voter, Up: true}}}},
			Problems: []placement.Problem{{Severity: placement.Risk, Node: "n1", Shards: []placement.ShardID{1}, Text: "a stone"}},
		}
		for _, id := range []string{"n1", "n2"} {
			s.Nodes = append(s.Nodes, placement.NodeStatus{Node: placement.Node{ID: id, State: placement.Active}, Up: true})
		}
		for state, reached := range map[placement.State]Goal{placement.Draining: drainGoal("n1"), placement.Removed: removeGoal("n1")} {
			s.Nodes[0].State = state
			changed := s
			changed.Nodes = slices.Clone(s.Nodes)
			test.change(&changed)
			if now := reached(changed); now.Done || (now.Stuck != "") != test.stuck || !strings.Contains(now.Text+now.Stuck, "a stone") {
				t.Errorf("%s, %s: %+v", name, state, now)
			}
		}
	}
}

// A move that is abandoned, or ends without the requested change, is a failure.
func TestClusterMoveThatFails(t *testing.T) {
	m := placement.Move{ID: 7, Shard: 1, Add: placement.Server{Node: "n3", Incarnation: "a"}, As: placement.Voter, Remove: placement.Server{Node: "n1", Incarnation: "a"}}
	shard := func(nodes ...string) placement.Status {
		s := placement.ShardStatus{Shard: placement.Shard{ID: 1}}
		for _, node := range nodes {
			s.Replicas = append(s.Replicas, placement.ReplicaStatus{Node: node, Role: placement.Voter, Up: true})
		}
		return placement.Status{Shards: []placement.ShardStatus{s}}
	}
	for _, test := range []struct {
		status      placement.Status
		done, stuck bool
	}{
		{shard("n2", "n3"), true, false},
		{shard("n1", "n2", "n3"), false, true},
		{shard("n1", "n2"), false, true},
		{shard("n2"), false, true},
	} {
		if got := moveGoal(m)(test.status); got.Done != test.done || (got.Stuck != "") != test.stuck {
			t.Errorf("%+v: %+v", test.status.Shards[0].Replicas, got)
		}
	}
	underway := shard("n1", "n2")
	m.Abandoned = true
	underway.Moves = []placement.MoveStatus{{Move: m}}
	if got := moveGoal(m)(underway); got.Done || got.Stuck == "" {
		t.Errorf("given up: %+v", got)
	}
}

// A removed replica may be replaced on the same node between two polls. That must be distinguished from a stale status
// that predates the move.
func TestMoveGoalWithReplacedReplica(t *testing.T) {
	reached := moveGoal(placement.Move{ID: 1, Shard: 1, Remove: placement.Server{Node: "n2", Incarnation: "a"}})
	look := func(configured uint64) WaitProgress {
		return reached(placement.Status{Shards: []placement.ShardStatus{{
			Shard:    placement.Shard{ID: 1, Configured: configured},
			Replicas: []placement.ReplicaStatus{{Node: "n1", Role: placement.Voter}, {Node: "n2", Role: placement.Voter}},
		}}})
	}
	if seen := look(0); seen.Done {
		t.Errorf("before it began: %+v", seen)
	}
	if seen := look(7); !seen.Done {
		t.Errorf("%+v", seen)
	}
}

// By default, --wait outlasts a copy that takes hours, and ends an hour after it has stalled.
func TestWaitLastsWhileThereIsProgress(t *testing.T) {
	for patient, want := range map[bool]struct {
		lasts time.Duration
		err   string
	}{true: {4 * time.Hour, "no progress for 1h0m0s"}, false: {time.Hour, "not done after 1h0m0s"}} {
		synctest.Test(t, func(t *testing.T) {
			var printed strings.Builder
			c := &Session{Operator: adminapi.Operator{Program: &cli.Program{Stderr: &printed}}}
			c.Every, c.Timeout, c.patient = time.Minute, defaultTimeout, patient
			began := time.Now()
			poll := func(context.Context) (placement.Status, error) {
				return placement.Status{
					Shards:   make([]placement.ShardStatus, 1),
					Copies:   []placement.Copy{{Stalled: time.Since(began) > 3*time.Hour}},
					Backlogs: []placement.Backlog{{Kind: placement.CopyBacklog, Items: 2, Bytes: 3 << 30, SecondsLeft: 90}},
				}, nil
			}
			err := c.waitFor(t.Context(), poll, func(placement.Status) WaitProgress { return WaitProgress{Text: "copying"} })
			if time.Since(began) != want.lasts || err == nil || !strings.HasPrefix(err.Error(), want.err) {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
			if !strings.HasPrefix(printed.String(), "copying\n  2 replicas to copy (3.0 GiB), 0% done, about 1m30s left\n") {
				t.Errorf("it printed %.100q", printed.String())
			}
		})
	}
}
