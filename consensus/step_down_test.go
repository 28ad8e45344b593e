package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

// Both followers are cut off, so that they cannot elect another leader.
func TestLeaderOutlastsASilenceOrIsReplacedAtOnce(t *testing.T) {
	for silence, stepsDown := range map[time.Duration]bool{420 * time.Millisecond: false, 620 * time.Millisecond: true} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, Limits{}, "a", "b", "c")
			defer n.close()
			g, _ := n.lead("a").now()
			n.settle()
			n.setCut("b", true)
			n.setCut("c", true)
			time.Sleep(silence)
			if g.IsLeader() == stepsDown {
				t.Fatalf("after %v, the node leads: %v", silence, stepsDown)
			}
			n.setCut("b", false)
			n.setCut("c", false)
			began := time.Now()
			n.leader()
			if took := time.Since(began); took > 150*time.Millisecond {
				t.Errorf("after %v, there is no leader for %v", silence, took)
			}
		})
	}
}
