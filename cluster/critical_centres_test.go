package cluster_test

import (
	"slices"
	"testing"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
)

func TestMajorityInOneDataCentreIsForeseenAndReported(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 4, OneShard, func(c *cluster.Config) {
			c.Voters = 3
			if c.NodeID == "n4" {
				c.DataCentre = "dc-n1"
			}
		})
		const warning = "the loss of data centre dc-n1 would stop writes to the control group and shard 1"
		foresees := func(intent placement.Intent, want ...string) {
			t.Helper()
			Until(t, "the forecast for "+intent.Verb+" has its warnings", func() bool {
				forecast, err := nodes[0].Preview(intent)
				return err == nil && slices.Equal(forecast.Warnings, want)
			})
		}
		foresees(placement.Intent{Verb: "replicas", Replicas: 3})
		foresees(placement.Intent{Verb: "remove", Node: "n3"}, warning)
		foresees(placement.Intent{Verb: "replicas", Replicas: 4}, warning)
		RetryUntilLeader(t, func() error { return nodes[0].Control().Sizing.SetReplicas(t.Context(), 4, false) })
		awaitProblem(t, nodes[1], placement.Note, warning)
	})
}
