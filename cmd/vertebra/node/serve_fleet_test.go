package node_test

import (
	"path/filepath"
	"testing"
	"time"

	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
)

// The --wan file may refer only to the sandbox's own nodes.
func TestFleetFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "wan.json")
	for text, want := range map[string]time.Duration{
		`{"links":[{"from":"dc1","to":"n2","delay":"7ms"}]}`:                                    7 * time.Millisecond,
		`{"nodes":{"x":{"dc":"leeds"}},"links":[{"from":"*","to":"leeds","delay":"7ms"}]}`:      -1,
		`{"links":[{"from":"dc1","to":"dc3","delay":"7ms"}]}`:                                   -1,
		`{"links":[{"from":"*","to":"*","delay":"3ms"},{"from":"n2","to":"n1","delay":"4ms"}]}`: 3 * time.Millisecond,
	} {
		cmdtest.ReplaceFile(t, path, text)
		f, err := servecmd.FleetFile(node.Settings{Nodes: 2, WAN: path, HTTP: "127.0.0.1:0", GRPC: "127.0.0.1:0", Admin: "127.0.0.1:0"})
		if (err == nil) != (want >= 0) || err == nil && f.Conditions("n1", "n2").Delay != want {
			t.Errorf("%s: %v, %v", text, f.Conditions("n1", "n2"), err)
		}
	}
}
