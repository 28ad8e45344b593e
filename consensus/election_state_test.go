package consensus

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// returnRun removes a while c is partitioned, and brings both back together. It returns an error if c, which still
// counts a as a voter, becomes a second leader with its vote.
func returnRun(t *testing.T, forgetful bool) error {
	n := newNetworkOf(t, Limits{}, 3, "a", "b", "c", "d")
	defer n.close()
	n.forgetful = forgetful
	b, a := n.lead("b"), n.nodes["a"]
	propose(t, b.group, "begin")
	n.setCut("c", true)
	must(t, b.group.Membership.AddVoter(timeout(t), "d", "d", 0))
	must(t, b.group.Membership.RemoveServer(timeout(t), "a", 0))
	a.comeBack()
	n.setCutAll(true, "b", "d")
	n.setCut("c", false)
	<-time.After(10 * time.Second)
	if n.nodes["c"].group.IsLeader() {
		return errors.New("c leads, and so may b and d")
	}
	n.setCutAll(false, "b", "d")
	b = n.leader()
	must(t, b.group.Membership.AddVoter(timeout(t), "a", "a", 0))
	propose(t, b.group, "after")
	a.until(b)
	n.lead("a") // it can vote and be elected again
	propose(t, a.group, "at last")
	n.settle()
	if got, want := n.nodes["c"].machine.all(), a.machine.all(); !slices.Equal(got, want) {
		return fmt.Errorf("c has %q, a %q", got, want)
	}
	return nil
}

func TestReturningServerDoesNotElectStaleCandidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { must(t, returnRun(t, false)) })
}

// TestReturningServerNeedsElectionState shows that the test above can fail.
func TestReturningServerNeedsElectionState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if returnRun(t, true) == nil {
			t.Error("nothing is wrong with a server that has forgotten everything")
		}
	})
}
