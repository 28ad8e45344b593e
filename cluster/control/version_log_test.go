package control

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
)

func TestOnlyAnUpgradeLogsARisenVersion(t *testing.T) {
	const old, now = versions.Oldest, versions.Newest
	var out strings.Builder
	l := versionLog{log: slog.New(slog.NewTextHandler(&out, nil))}
	for _, step := range []struct {
		name      string
		supported []int // 0 for a node that has not recorded its version
		want      string
	}{
		{"start", []int{old, old}, ""},
		{"a node joins", []int{old, old, 0}, ""},
		{"it has joined", []int{old, old, old}, ""},
		{"two are upgraded", []int{now, now, old}, ""},
		{"all are upgraded", []int{now, now, now}, fmt.Sprintf("from=%d to=%d", old, now)},
		{"no change", []int{now, now, now}, ""},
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
