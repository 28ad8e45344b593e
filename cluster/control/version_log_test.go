package control

import (
	"log/slog"
	"strings"
	"testing"

	"vertebra/cluster/placement"
)

func TestOnlyAnUpgradeLogsARisenVersion(t *testing.T) {
	var out strings.Builder
	l := versionLog{log: slog.New(slog.NewTextHandler(&out, nil))}
	for _, step := range []struct {
		name      string
		supported []int // 0 for a node that has not recorded its version
		want      string
	}{
		{"start", []int{40, 40}, ""},
		{"a node joins", []int{40, 40, 0}, ""},
		{"it has joined", []int{40, 40, 40}, ""},
		{"two are upgraded", []int{41, 41, 40}, ""},
		{"all are upgraded", []int{41, 41, 41}, "from=40 to=41"},
		{"no change", []int{41, 41, 41}, ""},
	} {
		e := &ClusterState{Stored: true, NodeVersions: map[string]int{}}
		for i, version := range step.supported {
			id := string(rune('a' + i))
			e.NodeVersions[id] = version
			e.setNode(placement.Node{ID: id, State: placement.Active})
		}
		out.Reset()
		l.observe(e)
		if got := out.String(); !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("%s: logged %q, want %q", step.name, got, step.want)
		}
	}
}
