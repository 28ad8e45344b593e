package leasepolicy

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/lease"
)

// A holder that does not keep up loses the lease, for longer each time.
func TestSlowHolderIsSuspended(t *testing.T) {
	var followers Followers
	var expiry time.Time
	now := time.Now()
	ask := func(after time.Duration, has, all uint64) bool {
		now = now.Add(after)
		given, _ := followers.Admit(Request{From: "a", Match: has, Applied: all, Renews: now.Before(expiry)}, now)
		if given {
			expiry = now.Add(lease.LeaderDuration)
		}
		return given
	}
	for i, step := range []struct {
		after    time.Duration
		has, all uint64
		given    bool
	}{
		{0, 0, 5, false},                        // match index unknown
		{0, 5, 5, true},                         // caught up
		{RenewalAge, 5, 9, true},                // slightly behind
		{RenewalAge, 7, 19, true},               // making progress
		{RenewalAge, 7, 20, true},               // brief pause
		{2 * maxStall, 7, 20, false},            // stuck
		{firstSuspension - 1, 20, 20, false},    // suspended
		{time.Second, 20, 20, true},             // reinstated
		{RenewalAge, 20, 30, true},              // behind again
		{2 * maxStall, 20, 30, false},           // stuck once more
		{firstSuspension + 1, 30, 30, false},    // suspended for longer
		{firstSuspension, 30, 30, true},         // reinstated
		{time.Hour, 30, 31, true},               // idle for long, and the last entry is new
		{RenewalAge, 31, 33 + maxBehind, false}, // far behind
	} {
		if given := ask(step.after, step.has, step.all); given != step.given {
			t.Fatalf("step %d: given is %v", i, given)
		}
	}
}

// A holder that rarely renews is not considered stuck because it lacks a brand-new entry.
func TestInfrequentRenewalsKeepTheLease(t *testing.T) {
	var followers Followers
	now := time.Now()
	req := Request{From: "a", Match: 5, Applied: 5, Renews: true}
	followers.Admit(req, now)
	now = now.Add(2 * maxStall)
	followers.NoteApplied(6, func(raft.ServerID) uint64 { return 5 }, now.Add(-time.Millisecond))
	req.Applied = 6
	if admitted, _ := followers.Admit(req, now); !admitted {
		t.Error("it lost its lease for an entry of a millisecond ago")
	}
	req.Applied = 7
	if admitted, suspended := followers.Admit(req, now.Add(maxStall)); admitted || !suspended {
		t.Error("it is stuck and keeps its lease")
	}
}

func TestDistantFollowerGetsNoLease(t *testing.T) {
	for trip, want := range map[time.Duration]bool{maxRoundTrip: true, maxRoundTrip + 1: false} {
		req := Request{From: "a", Match: 5, Applied: 5, RoundTrip: trip, Measured: true}
		if admitted, _ := new(Followers).Admit(req, time.Now()); admitted != want {
			t.Errorf("over %v: admitted is %v", trip, admitted)
		}
	}
}
