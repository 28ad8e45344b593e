package control

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
)

// stateOf builds a cluster from a list of nodes, each "centre:state". The first node votes, and "r" is read-only.
func stateOf(nodes string) *ClusterState {
	e := &ClusterState{Version: versions.Newest, Settings: placement.Settings{ReadingCentres: []string{"r"}}}
	for i, text := range strings.Fields(nodes) {
		centre, state, _ := strings.Cut(text, ":")
		e.Nodes = append(e.Nodes, placement.Node{
			ID: fmt.Sprint("n", i+1), Incarnation: "a", DataCentre: centre, State: placement.State(state),
		})
	}
	e.Placement.Replicas = []placement.Replica{{Shard: 1, Server: e.Nodes[0].Server(), Role: placement.Voter}}
	return e
}

func TestChangeCentres(t *testing.T) {
	for _, test := range []struct{ nodes, change, want string }{
		{"a:active b:active b:lost b:joining b:removed", "drain b", "[active draining draining draining removed] [r]"},
		{"a:active b:draining c:lost r:active", "drain a", "no active node outside a"},
		{"a:active b:removed", "drain b", "no node in that data centre"},
		{"a:active b:joining b:draining b:lost c:joining", "add b", "[active active active lost joining] [r]"},
		{"a:active b:joining", "add b read-only", "[active active] [r b]"},
		{"a:active r:draining", "add r", "[active active] [r]"},
		{"a:active r:active r:joining", "add r read-only", "[active active active] [r]"},
		{"a:active b:active b:joining", "add b read-only", "drain b first"},
		{"a:draining b:active", "add a read-only", "still holds replicas"},
		{"a:active r:draining r:joining", "remove r", "[active removed removed] []"},
		{"a:active", "remove r", "[active] []"},
		{"a:active b:removed", "remove b", "[active removed] [r]"},
		{"a:active r:draining r:lost", "remove r", "drain r first"},
		{"a:draining b:active", "remove a", "still holds replicas"},
		{"a:active", "remove b", "no node in that data centre"},
	} {
		e, words := stateOf(test.nodes), strings.Fields(test.change)
		err := e.changeCentres(placement.Intent{Verb: words[0], DataCentre: words[1], ReadOnly: len(words) > 2}, time.Time{})
		var states []placement.State
		for _, n := range e.Nodes {
			states = append(states, n.State)
		}
		got := fmt.Sprint(states, e.Settings.ReadingCentres)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s in %s: got %q, want %q", test.change, test.nodes, got, test.want)
		}
	}
}

func TestChangeCentresChecksTheWindow(t *testing.T) {
	for _, test := range []struct {
		intent   placement.Intent
		accepted bool
	}{
		{placement.Intent{Verb: "maintenance", Window: placement.MaxWindow}, true},
		{placement.Intent{Verb: "maintenance", Window: placement.MaxWindow + 1}, false},
		{placement.Intent{Verb: "maintenance", Window: -1}, false},
	} {
		e := stateOf("a:active b:joining")
		if err := e.changeCentres(test.intent, time.Time{}); (err == nil) != test.accepted {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
