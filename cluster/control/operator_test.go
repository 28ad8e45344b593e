package control

import (
	"errors"
	"strings"
	"testing"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
)

// A new replica takes the role of the one that it replaces.
func TestBuildMove(t *testing.T) {
	t.Parallel()
	server := func(id string) placement.Server { return placement.Server{Node: id, Incarnation: "a"} }
	now := placement.Placement{Shards: []placement.Shard{{ID: 1}}, Replicas: []placement.Replica{
		{Shard: 1, Server: server("n1"), Role: placement.Voter},
		{Shard: 1, Server: server("n2"), Role: placement.Learner},
		{Shard: 1, Server: server("n4"), Role: placement.Voter},
	}}
	none := placement.Server{}
	for _, c := range []struct {
		remove, add placement.Server
		as          placement.Role
	}{
		{none, server("n3"), placement.Voter},
		{server("n1"), server("n3"), placement.Voter},
		{server("n2"), server("n3"), placement.Learner},
		{server("n1"), none, ""},
	} {
		if m, err := buildMove(now, 1, c.remove, c.add); err != nil || m.As != c.as {
			t.Errorf("from %q to %q: as %q, want %q; %v", c.remove, c.add, m.As, c.as, err)
		}
	}
}

// Removing the last voter is rejected, since the move could never finish and would block all others.
func TestRemovingLastVoterIsRejected(t *testing.T) {
	t.Parallel()
	only, other := placement.Server{Node: "n1", Incarnation: "a"}, placement.Server{Node: "n2", Incarnation: "a"}
	now := placement.Placement{Shards: []placement.Shard{{ID: 1}}, Replicas: []placement.Replica{{Shard: 1, Server: only, Role: placement.Voter}}}
	if m, err := buildMove(now, 1, only, placement.Server{}); !errors.As(err, new(*base.RefusedError)) {
		t.Errorf("%+v, %v", m, err)
	}
	if _, err := buildMove(now, 1, only, other); err != nil {
		t.Error(err)
	}
}

// A command on a newly formed cluster gets a retryable error rather than a decoding error.
func TestMissingPlacementIsRetryable(t *testing.T) {
	t.Parallel()
	if _, err := placementIn(nil); !errors.Is(err, base.ErrUnavailable) {
		t.Error(err)
	}
}

// The status reports a gossiping node that has formed its own cluster.
func TestStatusReportsForeignNode(t *testing.T) {
	t.Parallel()
	now := time.Now()
	member := func(id string, liveness membership.Liveness, since time.Duration) membership.Member {
		return membership.Member{Node: membership.Node{ID: id}, Liveness: liveness, Since: now.Add(-since)}
	}
	found := foreignNodeProblems([]membership.Member{
		member("n1", membership.Alive, time.Hour),
		member("n2", membership.Alive, time.Hour),
		member("n3", membership.Alive, time.Second), // joins
		member("n4", membership.Failed, time.Hour),
	}, []placement.Node{{ID: "n1"}}, now)
	if len(found) != 1 || found[0].Node != "n2" || found[0].Severity != placement.Note {
		t.Errorf("%+v", found)
	}
}

// For a running node with a wrong peer address, the status reports the unreachable address.
func TestStatusReportsUnreachablePeerAddress(t *testing.T) {
	t.Parallel()
	now := time.Now()
	node := func(id string, state placement.State, since time.Duration) placement.Node {
		return placement.Node{ID: id, State: state, Since: now.Add(-since), Addresses: placement.Addresses{Peer: "127.0.0.1:1"}}
	}
	var members []membership.Member
	for _, id := range []string{"n1", "n2", "n3"} {
		members = append(members, membership.Member{Node: membership.Node{ID: id}, Liveness: membership.Alive})
	}
	found := unreachableProblems(members, []placement.Node{
		node("n1", placement.Active, time.Hour),
		node("n2", placement.Lost, time.Hour),
		node("n3", placement.Lost, 2*time.Minute), // dead, but not yet detected by gossip
		node("n4", placement.Lost, time.Hour),
	}, now)
	if len(found) != 1 || found[0].Node != "n2" || !strings.Contains(found[0].Text, "does not answer at 127.0.0.1:1") {
		t.Errorf("%+v", found)
	}
}
