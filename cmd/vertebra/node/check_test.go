package node

import (
	"testing"

	"vertebra/api"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
)

func TestACheckLeavesADirectoryToThePreviousRelease(t *testing.T) {
	clustertest.SimulateSerially(t, func(t *testing.T) {
		dir := t.TempDir()
		runPrevious := func() {
			config := cluster.Config{NodeID: "n1", Dir: dir, Shards: 1, MaxVersion: versions.Oldest}
			n := clustertest.StartNode(t, api.NewNode().ConfigureSearch(config))
			clustertest.Until(t, "the node has registered its version", func() bool {
				return n.Control().Directory.Load().NodeVersions["n1"] == versions.Oldest
			})
			clustertest.CloseNode(t, n)
		}
		runPrevious()
		report, err := CheckData(t.Context(), dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		if report.Shards == 0 || len(report.Findings) > 0 {
			t.Fatalf("the report is %+v", report)
		}
		runPrevious()
	})
}
