package centres

import (
	"flag"
	"slices"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

var peaks = flag.Int("peaks", 1, "multiple of the national peak, and of the planned cores, in TestNationalPlan")

// TestNationalPlan runs the spine day on the cluster of docs/operations/capacity.md. Work takes no simulated time, so only
// a fixed limit can reject a request, or delay it beyond its round trips.
func TestNationalPlan(t *testing.T) {
	testenv.RequireLong(t)
	const (
		seconds = 3
		// shippingTime allows for a round of audit entries that has just begun, and for the next.
		shippingTime = 10 * time.Second
	)
	clustertest.Simulate(t, func(t *testing.T) {
		clustertest.Pause(t, time.Until(afterBirths()))
		nodes := startCluster(t, 3*centres, func(c *cluster.Config) {
			c.Shards, c.Cores, c.CacheBytes = 96, 8**peaks, 512<<20
			c.SpreadLeaders = true // so that none moves during the load
		})
		c, loader := signInClients(t, nodes)
		c.rate, c.thinning = nationalRate**peaks, 1
		c.load(loader, readPatients, patchedPatients**peaks, trackedPrescriptions)
		c.results.from = time.Now().Add((seconds - 1) * time.Second)
		c.results.until = c.results.from.Add(time.Second)
		c.run(c.results.until)

		for _, g := range goals() {
			limit := localTime
			if g.measure.unit == "round trips" { // a leader in another data centre may double them
				limit = time.Duration(2 * g.limit * float64(clustertest.LongestRoundTrip(centres-1)))
			}
			var took []time.Duration
			for centre := range centres {
				took = append(took, c.results.took[series{g.kind, centre}]...)
			}
			slices.Sort(took)
			quartile := took[len(took)*3/4]
			t.Logf("%s: %d in the last second, with an upper quartile of %v", g.kind, len(took), quartile)
			if quartile > limit {
				t.Errorf("%s: the upper quartile is over %v", g.kind, limit)
			}
		}

		var ends []uint64
		for _, n := range nodes {
			end, _ := n.accesses.End()
			ends = append(ends, end)
			c.get(n, kindRead, patientPath(c.read[0])) // marks alone are not shipped
		}
		clustertest.Pause(t, shippingTime)
		for i, n := range nodes {
			if shipped, _ := n.accesses.ShippingProgress(); shipped < ends[i] {
				t.Errorf("node %d has shipped %d of %d audit lines", i+1, shipped, ends[i])
			}
		}
	})
}
