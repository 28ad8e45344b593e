package cluster_test

import (
	"testing"
	"time"

	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
)

// The holder in dc3 still reaches the voter in dc2, which would renew its promise for ever.
func TestLostHolderDelaysWritesOnce(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	cut := simnet.Conditions{Cut: true}
	for name, fault := range map[string]func(*sickCluster) (restore func()){
		"cut from the leader": func(c *sickCluster) func() { return c.Host(0).To(c.Host(2)).Degrade(cut) },
		"cut to the leader":   func(c *sickCluster) func() { return c.Host(2).To(c.Host(0)).Degrade(cut) },
		"cut off":             func(c *sickCluster) func() { return c.Isolate(2) },
		"hung disk":           func(c *sickCluster) func() { return c.slowDisks(2, 20*time.Second) },
	} {
		RunSimulated(t, name, func(t *testing.T) {
			c := startSickCluster(t, 3)
			ThinkTime(t, shard.RefreshInterval)
			defer fault(c)()
			leader := c.nodes[0].Table().ShardByID(1).Local()
			var pauses []time.Duration
			for end := time.Now().Add(15 * time.Second); time.Now().Before(end); Pause(t, 100*time.Millisecond) {
				began := time.Now()
				NoError(t, (&failingCentre{}).write(t.Context(), c.nodes[1], 1, "ann"))
				if !leader.Established() {
					break // leaders leave a cut link after some seconds
				}
				if took := time.Since(began); took > 300*time.Millisecond {
					pauses = append(pauses, took)
				}
			}
			t.Log("writes pause for", pauses)
			if len(pauses) != 1 || pauses[0] > 1200*time.Millisecond {
				t.Error("want one pause of at most 1.2 s")
			}
		})
	}
}
