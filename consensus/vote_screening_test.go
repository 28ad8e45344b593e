package consensus

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// growRun grows a group from two voters to three and then stops the leader, possibly before the other original voter
// knows of the new one. It reports whether the remaining two elect a leader with all entries.
func growRun(t *testing.T, seed uint64, plant func(*network)) (elected bool) {
	random := rand.New(rand.NewPCG(seed, 6))
	n := newNetworkOf(t, Limits{}, 2, "a", "b", "c")
	defer n.close()
	plant(n)
	a := n.lead("a")
	propose(t, a.group, "begin")
	must(t, a.group.Membership.AddNonvoter(timeout(t), "c", "c", 0))
	n.nodes["c"].until(a)
	cut := random.IntN(4) > 0
	if cut {
		n.setCut("b", true)
	}
	must(t, a.group.Membership.AddVoter(timeout(t), "c", "c", 0))
	if random.IntN(2) == 0 {
		propose(t, a.group, "three")
	}
	<-time.After(time.Duration(random.IntN(300)) * time.Millisecond)
	want := a.machine.all()
	n.setCut("a", true)
	n.setCut("b", false)
	for range 2000 {
		for _, name := range []string{"b", "c"} {
			if r := n.nodes[name]; r.group.Leadership.Established() {
				if err := checkLedger(r.machine, want); err != nil {
					t.Errorf("seed %d: %s leads: %v", seed, name, err)
				}
				n.setCut("a", false)
				n.settle()
				return true
			}
		}
		<-time.After(10 * time.Millisecond)
	}
	n.setCut("a", false)
	return false
}

// An election succeeds whether or not the original follower knows of the new voter.
func TestAGroupThatHasJustGrownCanLoseItsLeader(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			if !growRun(t, seed, func(*network) {}) {
				t.Errorf("seed %d: two of three voters elect no leader", seed)
			}
		})
	}
}

// TestGrowRunFindsAPlantedBug shows that the test above can fail: here no server votes for a candidate that it does not know.
func TestGrowRunFindsAPlantedBug(t *testing.T) {
	findsPlantedBug(t, 8, func(t *testing.T, seed uint64) error {
		if !growRun(t, seed, func(n *network) { n.distrusts = true }) {
			return errors.New("two of three voters elect no leader")
		}
		return nil
	})
}
