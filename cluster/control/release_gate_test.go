package control

import (
	"log/slog"
	"testing"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
)

func TestReleaseGate(t *testing.T) {
	const skipped, previous, own = versions.Oldest - 1, versions.Oldest, versions.Newest
	for _, test := range []struct {
		name string
		// states has the versions that the nodes a, b and c have registered, or 0. The gate is on c.
		states [][]int
		advice string // "" if the previous release may connect
	}{
		{"an empty directory", nil, ""},
		{"a rolling upgrade", [][]int{{previous, own, own}}, ""},
		{"a node has yet to register", [][]int{{0, own, own}}, ""},
		{"a final upgrade", [][]int{{previous, own, own}, {own, own, own}}, adviceUpgrade},
		{"a skipped release", [][]int{{skipped, skipped, skipped}}, adviceSkipped},
		{"an unfinished earlier upgrade", [][]int{{skipped, previous, previous}}, adviceSkipped},
		{"all nodes restarted with a hold", [][]int{{skipped, skipped, skipped}, {previous, previous, previous}}, ""},
		{"the log from before the node joined", [][]int{{skipped, skipped}}, ""},
		{"a rebuilt replica", [][]int{{previous, own, own}, {skipped, skipped, skipped}}, ""},
	} {
		gate := releaseGate{
			host:  &shard.Host{Server: placement.Node{ID: "c"}.Server().String()},
			peers: &Connections{}, fatal: newFatalError(slog.New(slog.DiscardHandler)), supports: own,
		}
		for _, registered := range test.states {
			e := &ClusterState{Stored: true, NodeVersions: map[string]int{}}
			for i, version := range registered {
				id := string(rune('a' + i))
				if version != 0 {
					e.NodeVersions[id] = version
				}
				e.setNode(placement.Node{ID: id, State: placement.Active})
			}
			gate.observe(e)
		}
		lowest, advice := gate.lowestProtocol()
		if lowest == versions.Protocol(previous) {
			advice = ""
		}
		if advice != test.advice {
			t.Errorf("%s: got %q, want %q", test.name, advice, test.advice)
		}
	}
}
