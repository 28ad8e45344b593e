package leasepolicy

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestOverdueFollowerGetsNoLease(t *testing.T) {
	followers, now := Followers{Peers: new(Peers)}, time.Now()
	for _, step := range []struct {
		name                string
		after               time.Duration
		match, applied      uint64
		admitted, withdrawn bool
	}{
		{"match index unknown", 0, 0, 5, false, false},
		{"caught up", 0, 5, 5, true, false},
		{"slightly behind", RenewalAge, 5, 9, true, false},
		{"not yet overdue", overdueAfter, 6, 19, true, false},
		{"overdue in spite of progress", 1, 7, 19, false, true},
		{"still stuck after its lease has expired", time.Minute, 7, 19, false, false},
		{"a minute behind", RenewalAge, 9, 30, false, false},
		{"overdue again", overdueLasts, 10, 30, false, false},
		{"just caught up", RenewalAge, 30, 30, false, false},
		{"recovered", overdueLasts, 30, 30, true, false},
		{"idle for long, and the last entry is new", time.Hour, 30, 31, true, false},
		{"far behind", RenewalAge, 31, 32 + maxBehind, false, true},
	} {
		now = now.Add(step.after)
		admitted, withdrawn := followers.Admit(Request{From: "a", Match: step.match, Applied: step.applied}, now)
		if admitted != step.admitted || withdrawn != step.withdrawn {
			t.Errorf("%s: admitted is %v, and withdrawn %v", step.name, admitted, withdrawn)
		}
	}
}

func TestAcknowledgementsAreTimedWithoutALease(t *testing.T) {
	const trip = 40 * time.Millisecond
	followers, now := Followers{Peers: new(Peers)}, time.Now()
	followers.Peers.SetUnsteady([]raft.ServerID{"a"})
	match := uint64(5)
	if admitted, _ := followers.Admit(Request{From: "a", Match: match, Applied: match, RoundTrip: trip}, now); admitted {
		t.Error("an unsteady peer has a lease")
	}
	followers.Peers.TakeAcks()
	for _, delay := range []time.Duration{0, lateAfter, lateAfter + 1, overdueAfter + 1} {
		followers.NoteApplied(match+1, func(raft.ServerID) uint64 { return match }, now)
		now = now.Add(trip + delay)
		match++
		followers.NoteMatch("a", match, now)
	}
	if got, want := followers.Peers.TakeAcks()["a"], (Acks{Timed: 4, Late: 2, Overdue: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDistantFollowerGetsNoLease(t *testing.T) {
	for trip, want := range map[time.Duration]bool{MaxRoundTrip: true, MaxRoundTrip + 1: false} {
		followers, req := Followers{Peers: new(Peers)}, Request{From: "a", Match: 5, Applied: 5, RoundTrip: trip}
		if admitted, _ := followers.Admit(req, time.Now()); admitted != want {
			t.Errorf("over %v: admitted is %v", trip, admitted)
		}
	}
}
